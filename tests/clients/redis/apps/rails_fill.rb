# Caches pages without an expiry, and prints the errors as JSON: ruby rails_fill.rb URL COUNT

require "json"
require "active_support"
require "active_support/cache"

url, count, errors = ARGV[0], Integer(ARGV[1]), []
options = { url: url, read_timeout: 60, error_handler: ->(exception:, **) { errors << exception.message } }
Array.new(4) { ActiveSupport::Cache.lookup_store(:redis_cache_store, **options) }.each_with_index.map do |cache, first|
  Thread.new { first.step(count - 1, 4) { |page| cache.fetch("page-#{page}") { "<p>#{page}</p>" * 50 } } }
end.each(&:join)
puts JSON.generate(errors)
