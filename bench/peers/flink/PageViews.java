import java.io.IOException;
import java.time.Instant;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.serialization.AbstractDeserializationSchema;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.annotation.JsonInclude;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.DeserializationFeature;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.SerializationFeature;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.datatype.jsr310.JavaTimeModule;
import org.apache.flink.streaming.api.functions.KeyedProcessFunction;
import org.apache.flink.util.Collector;

/** The function in tools/internal/bench/guest/pageviews, with Jackson and POJOs. */
public final class PageViews {
  public static class Page { public String url, title, referrer; public String[] tags; }
  public static class Screen { public int width, height; public double density; }
  public static class Location { public String city; public double lat, lon; }
  public static class Client { public String userAgent; public boolean mobile; public Screen screen; public Location location; }
  public static class Campaign { public String name, source; }
  public static class Resource { public String path; public long bytes; public double millis; }

  public static class PageView {
    public String id, visitor;
    public Instant time;
    public Page page;
    public Client client;
    public Campaign campaign;
    public double loadMillis;
    public Resource[] resources;
  }

  @JsonInclude(JsonInclude.Include.NON_NULL)
  public static class Activity {
    public long views, bytes;
    public double loadMillis;
    public Instant lastSeen;
    public String lastTitle, city, campaign;
  }

  static final ObjectMapper JSON = new ObjectMapper()
      .registerModule(new JavaTimeModule())
      .disable(SerializationFeature.WRITE_DATES_AS_TIMESTAMPS)
      .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES);

  static class Read extends AbstractDeserializationSchema<PageView> {
    @Override
    public PageView deserialize(byte[] value) throws IOException {
      return JSON.readValue(value, PageView.class);
    }
  }

  static class Update extends KeyedProcessFunction<String, PageView, Tuple2<String, byte[]>> {
    private transient ValueState<Activity> state;

    @Override
    public void open(OpenContext c) {
      state = getRuntimeContext().getState(new ValueStateDescriptor<>("activity", Activity.class));
    }

    @Override
    public void processElement(PageView v, Context c, Collector<Tuple2<String, byte[]>> out) throws Exception {
      Activity a = state.value();
      if (a == null) a = new Activity();
      a.views++;
      for (Resource r : v.resources) a.bytes += r.bytes;
      a.loadMillis += v.loadMillis;
      a.lastSeen = v.time;
      a.lastTitle = v.page.title;
      if (v.client.location != null) a.city = v.client.location.city;
      if (v.campaign != null) a.campaign = v.campaign.name;
      state.update(a);
      out.collect(Tuple2.of(v.visitor, JSON.writeValueAsBytes(a)));
    }
  }

  public static void main(String[] args) throws Exception {
    JsonJob.run(args, new Read(), v -> v.visitor, new Update());
  }
}
