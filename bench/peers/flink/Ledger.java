import java.time.OffsetDateTime;
import java.util.Objects;
import java.util.UUID;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.connector.jdbc.JdbcExactlyOnceOptions;
import org.apache.flink.connector.jdbc.JdbcExecutionOptions;
import org.apache.flink.connector.jdbc.core.datastream.sink.JdbcSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.functions.KeyedProcessFunction;
import org.apache.flink.util.Collector;
import org.postgresql.xa.PGXADataSource;

/** Numbers each card's payments, and writes them to the table "out" of the database -Durl with the exactly-once JDBC sink. */
public final class Ledger {
  public static class Row {
    public String id, card, merchant, at;
    public long cents, number;
  }

  static class Enter extends KeyedProcessFunction<String, Tuple2<String, byte[]>, Row> {
    transient ValueState<Long> count;

    @Override
    public void open(OpenContext c) {
      count = getRuntimeContext().getState(new ValueStateDescriptor<>("count", Types.LONG));
    }

    @Override
    public void processElement(Tuple2<String, byte[]> r, Context c, Collector<Row> out) throws Exception {
      Row row = Mix.JSON.readValue(r.f1, Row.class);
      row.number = Objects.requireNonNullElse(count.value(), 0L) + 1;
      count.update(row.number);
      out.collect(row);
    }
  }

  public static void main(String[] args) throws Exception {
    var given = KeyedCounter.arguments(args);
    KeyedCounter.endWithInput();
    var env = JsonJob.environment(given);
    var source = KafkaSource.<Tuple2<String, byte[]>>builder()
        .setBootstrapServers(given.get("brokers")).setTopics(given.get("in")).setDeserializer(new Mix.Read()).build();
    env.fromSource(source, WatermarkStrategy.noWatermarks(), "in").keyBy(r -> r.f0, Types.STRING).process(new Enter())
        .sinkTo(sink(given.get("out")));
    env.execute();
  }

  static JdbcSink<Row> sink(String table) {
    String sql = "INSERT INTO " + table + " VALUES (?, ?, ?, ?, ?, ?)";
    if (Boolean.getBoolean("upsert")) {
      sql += " ON CONFLICT (id) DO UPDATE SET card = excluded.card, merchant = excluded.merchant, at = excluded.at,"
          + " cents = excluded.cents, number = excluded.number";
    }
    return JdbcSink.<Row>builder()
        .withQueryStatement(sql, (s, r) -> {
          s.setObject(1, UUID.fromString(r.id));
          s.setString(2, r.card);
          s.setString(3, r.merchant);
          s.setObject(4, OffsetDateTime.parse(r.at));
          s.setLong(5, r.cents);
          s.setLong(6, r.number);
        })
        .withExecutionOptions(JdbcExecutionOptions.builder().withMaxRetries(0).build()) // XA requires it
        .buildExactlyOnce(JdbcExactlyOnceOptions.builder().withTransactionPerConnection(true).build(), () -> {
          var database = new PGXADataSource();
          database.setUrl(System.getProperty("url"));
          database.setReWriteBatchedInserts(true);
          return database;
        });
  }
}
