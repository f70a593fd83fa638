# The connection pool of Rails. frameworks.sh describes the input and the output.
require 'active_record'

$stdout.sync = true
ActiveRecord::Base.establish_connection(adapter: 'mysql2', host: ARGV[0], username: 'app', password: 'lab-app-pw', database: 'app')
$stdin.each_line do |sql|
  puts(ActiveRecord::Base.connection_pool.with_connection { |link| link.select_value(sql) })
rescue ActiveRecord::ActiveRecordError => e
  puts "error #{e.class}"
end
