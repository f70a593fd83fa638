# shellcheck shell=sh disable=SC2154
writes() {
  timeout 3 mysql --connect-timeout=2 -h "$1" -P "$2" -u "$user" -e "
    CREATE DATABASE IF NOT EXISTS infra;
    CREATE TABLE IF NOT EXISTS infra.chk_masterha (
      \`key\` tinyint NOT NULL PRIMARY KEY, \`val\` int(10) unsigned NOT NULL DEFAULT '0');
    INSERT INTO infra.chk_masterha VALUES (1, unix_timestamp())
      ON DUPLICATE KEY UPDATE val = unix_timestamp()" </dev/null
}
