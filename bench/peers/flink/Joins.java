import java.util.Map;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;

/**
 * The temporal join and the interval join of examples/joins, in Flink SQL. Each joins topic IN with
 * the earlier records of IN-earlier. The arguments and results are those of {@link Nexmark}.
 */
public final class Joins {
  static final String TIME = "`at` BIGINT, ts AS TO_TIMESTAMP_LTZ(`at`, 3), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND";
  static final String FORMAT = "'key.format' = 'raw', 'value.format' = 'json', 'value.fields-include' = 'EXCEPT_KEY'";
  static final String KAFKA = "'connector' = 'kafka', 'key.fields' = 'k'";
  static final String BOUNDED = "'scan.bounded.mode' = 'latest-offset'";
  static final String READ = KAFKA + ", 'scan.startup.mode' = 'earliest-offset', " + BOUNDED;

  public static void main(String[] args) throws Exception {
    Nexmark.runQueries(args, Joins::run);
  }

  static void run(Map<String, String> given, String name, String out) throws Exception {
    var sql = StreamTableEnvironment.create(JsonJob.environment(given));
    String in = given.get("in"), brokers = given.get("brokers");
    String write = KAFKA + ", 'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '" + out + "', "
        + "'properties.transaction.timeout.ms' = '900000', 'properties.batch.size' = '262144', 'properties.compression.type' = 'lz4'";
    String stamp = "ts TIMESTAMP_LTZ(3) METADATA FROM 'timestamp'";
    sql.executeSql(table("later", "id STRING, " + TIME, brokers, in, READ));
    if (name.equals("temporal")) {
      String versions = "cents BIGINT, " + TIME + ", PRIMARY KEY (k) NOT ENFORCED";
      sql.executeSql(table("earlier", versions, brokers, in + "-earlier", "'connector' = 'upsert-kafka', " + BOUNDED));
      sql.executeSql(table("joined", "id STRING, cents BIGINT, " + stamp, brokers, out, write));
      sql.executeSql("INSERT INTO joined SELECT l.k, l.id, e.cents, l.ts FROM later l "
          + "LEFT JOIN earlier FOR SYSTEM_TIME AS OF l.ts AS e ON l.k = e.k").await();
    } else {
      sql.executeSql(table("earlier", "id STRING, " + TIME, brokers, in + "-earlier", READ));
      sql.executeSql(table("joined", "purchase STRING, click STRING, " + stamp, brokers, out, write));
      sql.executeSql("INSERT INTO joined SELECT l.k, l.id, e.id, l.ts FROM later l "
          + "JOIN earlier e ON l.k = e.k AND l.ts BETWEEN e.ts AND e.ts + INTERVAL '1' HOUR").await();
    }
  }

  static String table(String name, String columns, String brokers, String topic, String options) {
    return "CREATE TABLE %s (k STRING, %s) WITH ('properties.bootstrap.servers' = '%s', 'topic' = '%s', %s, %s)"
        .formatted(name, columns, brokers, topic, FORMAT, options);
  }
}
