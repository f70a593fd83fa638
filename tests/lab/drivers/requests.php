<?php
// WordPress takes an error for an empty result, so this prints "empty". frameworks.sh describes the input.
define('ABSPATH', __DIR__ . '/wordpress/usr/share/wordpress/');
define('SHORTINIT', true);
define('DB_HOST', $argv[1]);
define('DB_NAME', 'app');
define('DB_USER', 'app');
define('DB_PASSWORD', 'lab-app-pw');
$table_prefix = 'wp_';
require ABSPATH . 'wp-settings.php';
while ($sql = fgets(STDIN)) {
    echo $wpdb->get_var($sql) ?? ($wpdb->last_error ? 'empty' : ''), "\n";
}
