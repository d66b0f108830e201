package apps;

import static apps.Journal.HOST;
import static apps.Journal.PASSWORD;
import static apps.Journal.PORT;
import static apps.Journal.SENTINELS;
import static apps.Journal.note;
import static apps.Journal.repeat;

import java.io.Serializable;
import java.util.concurrent.CompletableFuture;
import org.redisson.Redisson;
import org.redisson.api.RedissonClient;
import org.redisson.api.WorkerOptions;
import org.redisson.config.Config;

/** Redisson's locks and background consumers. */
public final class RedissonApp {
  /** A task for the executor. */
  public static final class Task implements Runnable, Serializable {
    private static final long serialVersionUID = 1;
    private long job;

    @Override
    public void run() {
      note("redisson.executor", "done", job);
    }
  }

  private RedissonApp() {}

  public static void main(String[] args) {
    RedissonClient redisson = Redisson.create(SENTINELS.isEmpty() ? proxyPort() : sentinels());
    repeat(
        "redisson.lock",
        "done",
        job -> {
          var lock = redisson.getLock("lock:" + job);
          lock.lock();
          lock.unlock();
        });

    var queue = redisson.<Long>getBlockingQueue("redisson:queue");
    queue.subscribeOnElements(
        job -> {
          note("redisson.queue", "done", job);
          return CompletableFuture.<Void>completedFuture(null);
        });
    repeat("redisson.queue", "sent", queue::add);

    var topic = redisson.getTopic("redisson:topic");
    topic.addListener(Long.class, (channel, job) -> note("redisson.topic", "done", job));
    repeat("redisson.topic", "published", topic::publish);

    var executor = redisson.getExecutorService("redisson:executor");
    executor.registerWorkers(WorkerOptions.defaults());
    repeat(
        "redisson.executor",
        "sent",
        job -> {
          var task = new Task();
          task.job = job;
          executor.execute(task);
          Thread.sleep(1000); // its one worker must be able to catch up
        });
  }

  private static Config proxyPort() {
    Config config = new Config().setPassword(PASSWORD);
    config.useSingleServer().setAddress("redis://" + HOST + ":" + PORT).setDatabase(1);
    return config;
  }

  private static Config sentinels() {
    Config config = new Config();
    var servers = config.useSentinelServers().setMasterName("mymaster").setDatabase(1);
    SENTINELS.forEach(address -> servers.addSentinelAddress("redis://" + address));
    return config;
  }
}
