# A writer of test_timeouts.py: ruby writer.rb CLIENT PORT

require "redis"

name, url = ARGV[0], "redis://127.0.0.1:#{ARGV[1]}"
client = name == "redis-rb" ? Redis.new(url: url, timeout: 7, reconnect_attempts: 0) : Redis.new(url: url)
$stdout.sync = true

(0..).each do |call|
  client.incr("#{name}:#{call}")
  puts "call #{call} ok"
rescue Redis::BaseError => error
  puts "call #{call} failed: #{error}"
ensure
  sleep 0.3
end
