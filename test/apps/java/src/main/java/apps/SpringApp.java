package apps;

import static apps.Journal.note;
import static apps.Journal.repeat;

import jakarta.servlet.http.HttpServletRequest;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.data.redis.connection.stream.Consumer;
import org.springframework.data.redis.connection.stream.ReadOffset;
import org.springframework.data.redis.connection.stream.StreamOffset;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.data.redis.listener.ChannelTopic;
import org.springframework.data.redis.listener.RedisMessageListenerContainer;
import org.springframework.data.redis.stream.StreamMessageListenerContainer;
import org.springframework.data.redis.stream.StreamMessageListenerContainer.StreamReadRequest;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** A Spring Boot application on Lettuce that visits itself: sessions, health and listeners. */
@SpringBootApplication
@RestController
public class SpringApp {
  private static final HttpClient HTTP = HttpClient.newHttpClient();

  @GetMapping("/shop")
  void shop(HttpServletRequest request) {
    request.getSession().setAttribute("cart", "full");
  }

  /** Gives the session a new ID, as Spring Security does. */
  @GetMapping("/login")
  void login(HttpServletRequest request) {
    request.changeSessionId();
  }

  @GetMapping("/logout")
  void logout(HttpServletRequest request) {
    if (!"full".equals(request.getSession().getAttribute("cart"))) {
      throw new IllegalStateException("the session is lost");
    }
    request.getSession().invalidate();
  }

  public static void main(String[] args) {
    var application = new SpringApplication(SpringApp.class);
    application.setAdditionalProfiles(Journal.SENTINELS.isEmpty() ? "proxy" : "sentinel");
    var context = application.run(args);

    String site = "http://127.0.0.1:" + context.getEnvironment().getProperty("local.server.port");
    repeat("spring.health", "done", job -> visit(site, "/actuator/health"));
    repeat("spring.session", "done", job -> visit(site, "/shop", "/login", "/logout"));

    var redis = context.getBean(StringRedisTemplate.class);
    useTopic(redis);
    useStream(redis);
  }

  private static void visit(String site, String... paths) throws IOException, InterruptedException {
    String cookie = "";
    for (String path : paths) {
      var request = HttpRequest.newBuilder(URI.create(site + path)).header("Cookie", cookie);
      var response = HTTP.send(request.build(), HttpResponse.BodyHandlers.ofString());
      if (response.statusCode() != 200) {
        throw new IOException(path + ": " + response.statusCode() + " " + response.body());
      }
      cookie = response.headers().firstValue("Set-Cookie").orElse(cookie).split(";")[0];
    }
  }

  private static void useTopic(StringRedisTemplate redis) {
    var container = new RedisMessageListenerContainer();
    container.setConnectionFactory(redis.getRequiredConnectionFactory());
    container.addMessageListener(
        (message, pattern) -> note("spring.topic", "done", message), new ChannelTopic("news"));
    container.afterPropertiesSet();
    container.start();
    repeat("spring.topic", "published", job -> redis.convertAndSend("news", Long.toString(job)));
  }

  private static void useStream(StringRedisTemplate redis) {
    redis.opsForStream().createGroup("orders", "shop");
    var request =
        StreamReadRequest.builder(StreamOffset.create("orders", ReadOffset.lastConsumed()))
            .consumer(Consumer.from("shop", "worker-1"))
            .cancelOnError(error -> false)
            .errorHandler(error -> logAndSleep(error))
            .build();
    var container = StreamMessageListenerContainer.create(redis.getRequiredConnectionFactory());
    container.register(
        request, order -> note("spring.stream", "done", order.getValue().get("job")));
    container.start();
    repeat(
        "spring.stream",
        "sent",
        job -> redis.opsForStream().add("orders", Map.of("job", Long.toString(job))));
  }

  private static void logAndSleep(Throwable error) {
    note("spring.stream", "error", error);
    LockSupport.parkNanos(Duration.ofSeconds(1).toNanos());
  }
}
