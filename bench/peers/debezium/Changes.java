import io.debezium.engine.ChangeEvent;
import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicLong;

/** Receives a table's changes as JSON without schemas, and publishes their number in a file. */
public final class Changes {
  private static Properties settings(Path dir) {
    Properties p = new Properties();
    p.setProperty("name", "changes");
    p.setProperty("topic.prefix", "bench");
    p.setProperty("connector.class", "io.debezium.connector.postgresql.PostgresConnector");
    p.setProperty("plugin.name", "pgoutput");
    p.setProperty("database.hostname", "127.0.0.1");
    p.setProperty("database.port", System.getProperty("port"));
    p.setProperty("database.user", "postgres");
    p.setProperty("database.dbname", "postgres");
    p.setProperty("table.include.list", "public.payments");
    p.setProperty("publication.autocreate.mode", "filtered");
    p.setProperty("tombstones.on.delete", "false");
    p.setProperty("converter.schemas.enable", "false");
    p.setProperty("offset.storage.file.filename", dir.resolve("offsets").toString());
    p.setProperty("offset.flush.interval.ms", "1000");
    return p;
  }

  public static void main(String[] args) throws Exception {
    Path dir = Path.of(System.getProperty("dir"));
    AtomicLong count = new AtomicLong();
    DebeziumEngine<ChangeEvent<String, String>> engine = DebeziumEngine.create(Json.class)
        .using(settings(dir))
        .using((success, message, error) -> {
          new IllegalStateException(message, error).printStackTrace();
          Runtime.getRuntime().halt(1);
        })
        .notifying((events, committer) -> {
          for (ChangeEvent<String, String> event : events) {
            if (!event.value().startsWith("{\"before\"")) {
              throw new IllegalStateException("not a plain envelope: " + event.value());
            }
          }
          if (!events.isEmpty()) {
            committer.markProcessed(events.get(events.size() - 1));
            publish(dir, count.addAndGet(events.size()));
          }
          committer.markBatchFinished();
        })
        .build();
    new Thread(engine).start();
    System.in.readAllBytes();
    Runtime.getRuntime().halt(0);
  }

  private static void publish(Path dir, long count) {
    try {
      Files.move(Files.writeString(dir.resolve("next"), Long.toString(count)), dir.resolve("count"), StandardCopyOption.ATOMIC_MOVE);
    } catch (java.io.IOException e) {
      throw new java.io.UncheckedIOException(e);
    }
  }
}
