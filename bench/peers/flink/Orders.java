import java.io.IOException;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.serialization.AbstractDeserializationSchema;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.streaming.api.functions.KeyedProcessFunction;
import org.apache.flink.util.Collector;

/** The function in tools/internal/bench/guest/orders, with Jackson and POJOs. */
public final class Orders {
  public static class Item { public String sku; public long qty, cents; }
  public static class Order { public String id, customer, country; public long time; public boolean gift; public Item[] items; }
  public static class Profile { public long orders, cents; public String lastOrder, country; }

  static final ObjectMapper JSON = new ObjectMapper();

  static class Read extends AbstractDeserializationSchema<Order> {
    @Override
    public Order deserialize(byte[] value) throws IOException {
      return JSON.readValue(value, Order.class);
    }
  }

  static class Update extends KeyedProcessFunction<String, Order, Tuple2<String, byte[]>> {
    private transient ValueState<Profile> state;

    @Override
    public void open(OpenContext c) {
      state = getRuntimeContext().getState(new ValueStateDescriptor<>("profile", Profile.class));
    }

    @Override
    public void processElement(Order o, Context c, Collector<Tuple2<String, byte[]>> out) throws Exception {
      Profile p = state.value();
      if (p == null) p = new Profile();
      p.orders++;
      for (Item i : o.items) p.cents += i.qty * i.cents;
      p.lastOrder = o.id;
      p.country = o.country;
      state.update(p);
      out.collect(Tuple2.of(o.customer, JSON.writeValueAsBytes(p)));
    }
  }

  public static void main(String[] args) throws Exception {
    JsonJob.run(args, new Read(), o -> o.customer, new Update());
  }
}
