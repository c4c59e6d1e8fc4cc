import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.AggregateFunction;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.serialization.AbstractDeserializationSchema;
import org.apache.flink.api.common.state.ListState;
import org.apache.flink.api.common.state.ListStateDescriptor;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.functions.KeySelector;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.DeserializationFeature;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.datastream.KeyedStream;
import org.apache.flink.streaming.api.functions.KeyedProcessFunction;
import org.apache.flink.streaming.api.functions.windowing.WindowFunction;
import org.apache.flink.streaming.api.windowing.assigners.EventTimeSessionWindows;
import org.apache.flink.streaming.api.windowing.assigners.SlidingEventTimeWindows;
import org.apache.flink.streaming.api.windowing.assigners.TumblingEventTimeWindows;
import org.apache.flink.streaming.api.windowing.assigners.WindowAssigner;
import org.apache.flink.streaming.api.windowing.windows.TimeWindow;
import org.apache.flink.util.Collector;
import org.apache.kafka.clients.producer.ProducerRecord;

/**
 * The queries of tools/internal/bench/guest/nexmark on the DataStream API. It runs those in
 * -Dqueries in turn, writes the nth to topic OUT-n, and then the CPU-seconds of each to DIR/cpu.json.
 */
public final class Nexmark {
  public static class Bid { public long auction, bidder, price, date_time; public String extra; }
  public static class Person { public long id; public String name, city, state; }
  public static class Auction { public long id, seller, category; }
  public static class Event { public Bid Bid; public Person Person; public Auction Auction; }
  public static class Tally { public String key; public long count, start, end; }

  static final ObjectMapper JSON = new ObjectMapper().disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES);
  static final Duration SIZE = Duration.ofSeconds(10), SLIDE = Duration.ofSeconds(2);
  static final Set<String> STATES = Set.of("or", "id", "ca");

  interface Runner { void run(Map<String, String> given, String query, String out) throws Exception; }

  public static void main(String[] args) throws Exception {
    runQueries(args, Nexmark::run);
  }

  static void run(Map<String, String> given, String name, String out) throws Exception {
    var env = JsonJob.environment(given);
    var source = JsonJob.source(given, new Read()).setBounded(OffsetsInitializer.latest()).build();
    var events = env.fromSource(source, WatermarkStrategy.forBoundedOutOfOrderness(Duration.ofSeconds(4)), "in");
    query(name, events).map(row -> JSON.writeValueAsBytes(row))
        .sinkTo(JsonJob.<byte[]>sink(given, out, (row, context, time) -> new ProducerRecord<>(out, new byte[0], row)));
    env.execute(name);
  }

  static void runQueries(String[] args, Runner runner) throws Exception {
    Map<String, String> given = KeyedCounter.arguments(args);
    KeyedCounter.endWithInput();
    List<Double> seconds = new ArrayList<>();
    for (String name : System.getProperty("queries").split(",")) {
      double before = cpuSeconds();
      runner.run(given, name, given.get("out") + "-" + seconds.size());
      seconds.add(cpuSeconds() - before);
    }
    Path dir = Files.createDirectories(Path.of(given.get("dir")));
    Files.move(Files.write(dir.resolve("cpu.tmp"), JSON.writeValueAsBytes(seconds)), dir.resolve("cpu.json"));
    Thread.currentThread().join(); // the runner reads the peak memory
  }

  static double cpuSeconds() {
    return ProcessHandle.current().info().totalCpuDuration().orElseThrow().toMillis() / 1000.0;
  }

  static DataStream<?> query(String name, DataStream<Event> events) {
    return switch (name) {
      case "q1" -> bids(events).map(b -> { b.price = b.price * 908 / 1000; return b; });
      case "q2" -> bids(events).filter(b -> b.auction % 123 == 0).map(b -> new long[] {b.auction, b.price});
      case "q3" -> bySeller(events.filter(e -> e.Auction != null && e.Auction.category == 10
          || e.Person != null && STATES.contains(e.Person.state))).process(new JoinSeller());
      case "q5" -> highest(count(bids(events).map(b -> b.auction), SlidingEventTimeWindows.of(SIZE, SLIDE)), t -> t.end, SLIDE, t -> t.count);
      case "q7" -> highest(highest(bids(events), b -> b.auction, SIZE, b -> b.price), b -> b.date_time / SIZE.toMillis(), SIZE, b -> b.price);
      case "q8" -> bySeller(events.filter(e -> e.Bid == null)).window(TumblingEventTimeWindows.of(SIZE)).reduce(Nexmark::combine, new NewSeller());
      case "q11" -> count(bids(events).map(b -> b.bidder), EventTimeSessionWindows.withGap(SIZE));
      default -> throw new IllegalArgumentException("unknown query " + name);
    };
  }

  static DataStream<Bid> bids(DataStream<Event> events) {
    return events.filter(e -> e.Bid != null).map(e -> e.Bid);
  }

  static KeyedStream<Event, Long> bySeller(DataStream<Event> events) {
    return events.keyBy(e -> e.Person != null ? e.Person.id : e.Auction.seller, Types.LONG);
  }

  static DataStream<Tally> count(DataStream<Long> keys, WindowAssigner<Object, TimeWindow> windows) {
    return keys.keyBy(key -> key, Types.LONG).window(windows).aggregate(new Count(), new ToTally());
  }

  static <T> DataStream<T> highest(DataStream<T> rows, KeySelector<T, Long> key, Duration size, Score<T> score) {
    var list = Types.LIST(rows.getType());
    return rows.keyBy(key, Types.LONG).window(TumblingEventTimeWindows.of(size)).aggregate(new Highest<>(score), list, list)
        .flatMap((List<T> best, Collector<T> out) -> best.forEach(out::collect), rows.getType());
  }

  static Event combine(Event a, Event b) {
    if (b.Person != null) a.Person = b.Person;
    if (b.Auction != null) a.Auction = b.Auction;
    return a;
  }

  static class Read extends AbstractDeserializationSchema<Event> {
    @Override
    public Event deserialize(byte[] value) throws IOException {
      return JSON.readValue(value, Event.class);
    }
  }

  static class Count implements AggregateFunction<Long, Long, Long> {
    @Override public Long createAccumulator() { return 0L; }
    @Override public Long add(Long key, Long n) { return n + 1; }
    @Override public Long getResult(Long n) { return n; }
    @Override public Long merge(Long a, Long b) { return a + b; }
  }

  static class ToTally implements WindowFunction<Long, Tally, Long, TimeWindow> {
    @Override
    public void apply(Long key, TimeWindow w, Iterable<Long> count, Collector<Tally> out) {
      Tally t = new Tally();
      t.key = key.toString();
      t.count = count.iterator().next();
      t.start = w.getStart();
      t.end = w.getEnd();
      out.collect(t);
    }
  }

  interface Score<T> extends java.io.Serializable { long of(T row); }

  record Highest<T>(Score<T> score) implements AggregateFunction<T, List<T>, List<T>> {
    @Override public List<T> createAccumulator() { return new ArrayList<>(1); }
    @Override public List<T> getResult(List<T> best) { return best; }
    @Override public List<T> merge(List<T> a, List<T> b) { b.forEach(row -> add(row, a)); return a; }

    @Override
    public List<T> add(T row, List<T> best) {
      int order = best.isEmpty() ? 1 : Long.compare(score.of(row), score.of(best.get(0)));
      if (order > 0) best.clear();
      if (order >= 0) best.add(row);
      return best;
    }
  }

  static class NewSeller implements WindowFunction<Event, String[], Long, TimeWindow> {
    @Override
    public void apply(Long key, TimeWindow w, Iterable<Event> combined, Collector<String[]> out) {
      Event e = combined.iterator().next();
      if (e.Person != null && e.Auction != null) out.collect(new String[] {key.toString(), e.Person.name, Long.toString(w.getStart())});
    }
  }

  /** Emits the seller of each auction, with the auction's ID. */
  static class JoinSeller extends KeyedProcessFunction<Long, Event, Person> {
    private transient ValueState<Person> seller;
    private transient ListState<Long> waiting;

    @Override
    public void open(OpenContext c) {
      seller = getRuntimeContext().getState(new ValueStateDescriptor<>("seller", Person.class));
      waiting = getRuntimeContext().getListState(new ListStateDescriptor<>("waiting", Types.LONG));
    }

    @Override
    public void processElement(Event e, Context c, Collector<Person> out) throws Exception {
      if (e.Person != null) {
        seller.update(e.Person);
        for (long id : waiting.get()) out.collect(withID(e.Person, id));
        waiting.clear();
      } else if (seller.value() != null) {
        out.collect(withID(seller.value(), e.Auction.id));
      } else {
        waiting.add(e.Auction.id);
      }
    }

    private static Person withID(Person p, long id) {
      Person row = new Person();
      row.id = id;
      row.name = p.name;
      row.city = p.city;
      row.state = p.state;
      return row;
    }
  }
}
