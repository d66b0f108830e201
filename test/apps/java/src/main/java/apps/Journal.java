package apps;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.List;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.redisson.client.RedisTimeoutException;

/** What the programs share: the server's address, and the journal that journal_test.go reads. */
final class Journal {
  static final String HOST = System.getenv("REDIS_HOST");
  static final int PORT = Integer.parseInt(System.getenv("REDIS_PORT"));
  static final String PASSWORD = System.getenv("REDIS_PASSWORD");
  static final List<String> SENTINELS =
      Stream.of(System.getenv("REDIS_SENTINELS").split(",")).filter(s -> !s.isEmpty()).toList();

  /** One use of a library. */
  interface Step {
    void run(long job) throws Exception;
  }

  private Journal() {}

  static void note(String part, String kind, Object detail) {
    String line = part + " " + kind + " " + detail.toString().replaceAll("\\s+", " ") + "\n";
    try {
      Files.writeString(Path.of(System.getenv("JOURNAL")), line, StandardOpenOption.APPEND);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Repeats a step on a thread of its own, and notes each outcome. */
  static void repeat(String part, String kind, Step step) {
    Runnable attempt =
        () -> {
          long job = System.currentTimeMillis();
          try {
            step.run(job);
            note(part, kind, job);
          } catch (RedisTimeoutException e) {
            note(part, "timeout", job);
          } catch (Exception e) {
            note(part, "error", e + ", caused by " + e.getCause());
          }
        };
    Executors.newSingleThreadScheduledExecutor()
        .scheduleWithFixedDelay(attempt, 0, 500, TimeUnit.MILLISECONDS);
  }
}
