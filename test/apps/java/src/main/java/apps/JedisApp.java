package apps;

import static apps.Journal.HOST;
import static apps.Journal.PASSWORD;
import static apps.Journal.PORT;
import static apps.Journal.note;
import static apps.Journal.repeat;

import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.csc.CacheConfig;

/** Counts with Jedis, and reads another client's writes through its client-side cache. */
public final class JedisApp {
  private JedisApp() {}

  public static void main(String[] args) {
    var config =
        DefaultJedisClientConfig.builder()
            .resp3()
            .password(PASSWORD)
            .database(1)
            .socketTimeoutMillis(40_000)
            .build();
    var jedis = RedisClient.builder().hostAndPort(HOST, PORT).clientConfig(config).build();
    repeat(
        "jedis",
        "done",
        job -> {
          if (jedis.incr("jedis:" + job) != 1) {
            note("jedis", "twice", job);
          }
        });

    var cache = CacheConfig.builder().build();
    var cached =
        RedisClient.builder()
            .hostAndPort(HOST, PORT)
            .clientConfig(config)
            .cacheConfig(cache)
            .build();
    repeat(
        "jedis.cache",
        "done",
        job -> {
          String value = Long.toString(job);
          jedis.set("jedis:cached", value);
          cached.ping(); // notices a closed connection, which a hit does not
          for (int tries = 0; !value.equals(cached.get("jedis:cached")); tries++) {
            if (tries == 100) {
              throw new IllegalStateException("the cache keeps a stale value");
            }
            Thread.sleep(100);
          }
        });
  }
}
