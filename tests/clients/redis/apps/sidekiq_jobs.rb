# A job that appends its number to the file `runs`. Workers load it with `sidekiq --require`.
# As a program, it enqueues the jobs from FIRST to before END for each line [FIRST, END] of its input.
# REDIS_URL names the database.

require "json"
require "sidekiq"

Redis.silence_deprecations = true
Sidekiq.options[:poll_interval_average] = 1

class Note
  include Sidekiq::Worker

  def perform(number) = File.write("runs", "#{number}\n", mode: "a")
end

if $PROGRAM_NAME == __FILE__
  $stdout.sync = true
  $stdin.each_line do |line|
    singles, bulk = Range.new(*JSON.parse(line), true).partition { |number| number % 10 < 5 }
    Note.perform_bulk(bulk.zip)
    singles.each do |number|
      case number % 10
      when 0 then Note.perform_in(1, number)
      when 1 then Note.set(queue: "urgent").perform_async(number)
      when 2 then Note.set(queue: "mail").perform_async(number)
      else Note.perform_async(number)
      end
    end
    puts "null"
  end
end
