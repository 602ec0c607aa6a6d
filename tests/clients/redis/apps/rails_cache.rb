# Uses Rails' cache from several threads, and prints what they saw as JSON: ruby rails_cache.rb URL THREADS

require "json"
require "active_support"
require "active_support/cache"
require "active_support/core_ext/numeric/time"

url, threads = ARGV[0], Integer(ARGV[1])
errors = []
# Rails takes an error for a miss, so the handler keeps them. A busy machine may need more than its timeout of 1 s.
options = { url: url, read_timeout: 60, error_handler: ->(exception:, **) { errors << exception.message } }
caches = Array.new(threads) { ActiveSupport::Cache.lookup_store(:redis_cache_store, **options) }

won, hits, own = caches.each_with_index.map do |cache, thread|
  Thread.new do
    # The next cache has a connection to another node.
    other = caches[(thread + 1) % threads]
    entries = (0...5).to_h { |at| ["own-#{thread}-#{at}", [thread, at]] }
    cache.write_multi(entries)
    is_read = other.read_multi(*entries.keys) == entries
    deleted = cache.delete_multi(entries.keys)
    [
      (0...20).select { |at| cache.write("prize-#{at}", thread, unless_exist: true, expires_in: 1.hour) },
      Array.new(20) { cache.increment("hits", 1, expires_in: 1.hour) },
      [is_read, deleted, other.read_multi(*entries.keys)],
    ]
  end
end.map(&:value).transpose

first, second = caches
keys = -> { second.redis.with { |redis| redis.keys.sort.to_h { |key| [key, redis.ttl(key).between?(1, 3600)] } } }
fetched = [first.fetch("page", expires_in: 1.hour) { "first" }, second.fetch("page") { "second" }]
first.delete_matched("prize-*")
expiring = keys.call
first.clear
puts JSON.generate(
  won: won.flatten.sort, hits: hits.flatten.sort_by(&:to_i), own: own, fetched: fetched,
  expiring: expiring, cleared: keys.call, errors: errors
)
