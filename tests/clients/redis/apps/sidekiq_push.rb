# Pushes the jobs whose numbers are in each line of its input, such as [1, 2], to one queue.
# It prints whether that was acknowledged. REDIS_URL names the database.

require_relative "sidekiq_jobs"

# By default, the client repeats a push that has no reply, and its job may then run twice.
Sidekiq.redis = { reconnect_attempts: 0 }

$stdout.sync = true
$stdin.each_line do |line|
  numbers = JSON.parse(line)
  numbers.one? ? Note.perform_async(*numbers) : Note.perform_bulk(numbers.zip)
  puts true
rescue Redis::BaseError
  puts false
end
