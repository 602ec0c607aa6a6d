// Clears the cache `pages` with Spring Cache. The arguments are a URL, and `scan` or `default` for the batch strategy.

package site;

import org.springframework.data.redis.RedisSystemException;
import org.springframework.data.redis.cache.BatchStrategies;
import org.springframework.data.redis.cache.RedisCacheManager;
import org.springframework.data.redis.cache.RedisCacheWriter;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;

public class ClearCache {
  public static void main(String[] arguments) {
    var factory = new LettuceConnectionFactory(LettuceConnectionFactory.createRedisConfiguration(arguments[0]));
    factory.start();
    var writer = RedisCacheWriter.create(factory, settings -> {
      // Otherwise Spring clears in the background, and reports neither the end nor an error.
      settings.immediateWrites();
      if (arguments[1].equals("scan")) {
        settings.batchStrategy(BatchStrategies.scan(1000));
      }
    });
    try {
      RedisCacheManager.builder(writer).build().getCache("pages").clear();
      System.out.println("cleared");
    } catch (RedisSystemException error) {
      System.out.println(error.getMostSpecificCause().getMessage());
    } finally {
      factory.destroy();
    }
  }
}
