// A writer of test_timeouts.py. The arguments are a client and a port.

package site;

import io.lettuce.core.ClientOptions;
import io.lettuce.core.RedisClient;
import io.lettuce.core.SocketOptions;
import io.lettuce.core.SocketOptions.TcpUserTimeoutOptions;
import io.lettuce.core.TimeoutOptions;
import java.time.Duration;
import java.util.function.Consumer;
import redis.clients.jedis.DefaultJedisClientConfig;

public class Writer {
  public static void main(String[] arguments) throws InterruptedException {
    var name = arguments[0];
    int port = Integer.parseInt(arguments[1]);
    var increment = name.equals("Jedis") ? jedis(port) : lettuce(port, name);
    for (int count = 0; ; count++) {
      int call = count;
      new Thread(() -> {
        try {
          increment.accept(name + ":" + call);
          System.out.println("call " + call + " ok");
        } catch (RuntimeException error) {
          System.out.println("call " + call + " failed: " + error);
        }
      }).start();
      Thread.sleep(300);
    }
  }

  static Consumer<String> jedis(int port) {
    var config = DefaultJedisClientConfig.builder().timeoutMillis(7000).build();
    return redis.clients.jedis.RedisClient.builder().hostAndPort("127.0.0.1", port).clientConfig(config).build()::incr;
  }

  static Consumer<String> lettuce(int port, String name) {
    var client = RedisClient.create("redis://127.0.0.1:" + port);
    var silence = TcpUserTimeoutOptions.builder().enable().tcpUserTimeout(Duration.ofSeconds(10));
    client.setOptions(ClientOptions.builder()
        .socketOptions(SocketOptions.builder().tcpUserTimeout(silence.build()).build())
        .timeoutOptions(TimeoutOptions.enabled(Duration.ofSeconds(7)))
        .build());
    if (name.equals("Lettuce with a time-out for commands")) {
      client.setOptions(client.getOptions().mutate().socketOptions(SocketOptions.create()).build());
    }
    return client.connect().sync()::incr;
  }
}
