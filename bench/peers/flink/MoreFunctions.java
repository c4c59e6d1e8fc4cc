import java.nio.ByteBuffer;
import java.util.*;
import org.apache.flink.api.common.typeinfo.*;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.util.Collector;

/** The functions of tools/internal/bench/guest/more and archive as a Flink user writes them. */
public class MoreFunctions {
  public static class Event { public String id, merchant, request; public long cents; }
  public static class Idle { public long count, due; }
  public static class Amount { public long cents; }
  static final int ARCHIVE_BYTES = 640;

  static Event read(byte[] v) throws Exception { return Mix.JSON.readValue(v, Event.class); }

  static class Count extends Mix.Shape<Long> {
    Count() { super(Types.LONG); }
    Object apply(byte[] v) throws Exception { read(v); return set(get(() -> 0L) + 1); }
  }

  static long distance(String a, String b) {
    int[] row = new int[b.length() + 1];
    for (int j = 0; j < row.length; j++) row[j] = j;
    for (int i = 0; i < a.length(); i++) {
      int diagonal = row[0];
      row[0] = i + 1;
      for (int j = 0; j < b.length(); j++) {
        if (a.charAt(i) != b.charAt(j)) diagonal++;
        int above = row[j + 1];
        row[j + 1] = Math.min(diagonal, Math.min(row[j], above) + 1);
        diagonal = above;
      }
    }
    return row[b.length()];
  }

  static Mix.Shape<?> named(String name) {
    return switch (name) {
      case "idle" -> new Mix.Shape<Idle>(Types.POJO(Idle.class)) {
        Object apply(byte[] v) throws Exception { read(v); return state.value().count; }
        public void processElement(Tuple2<String, byte[]> r, Context c, Collector<Tuple2<String, byte[]>> out) throws Exception {
          Idle s = get(Idle::new);
          c.timerService().deleteProcessingTimeTimer(s.due);
          c.timerService().registerProcessingTimeTimer(s.due = c.timerService().currentProcessingTime() + 1_800_000);
          s.count++;
          set(s);
          super.processElement(r, c, out);
        }
      };
      case "rekey" -> new Count() {
        Mix.Shape<?> then() { return new Count(); }
        public void processElement(Tuple2<String, byte[]> r, Context c, Collector<Tuple2<String, byte[]>> out) throws Exception {
          Event e = read(r.f1);
          set(get(() -> 0L) + 1);
          out.collect(Tuple2.of(e.merchant, Mix.JSON.writeValueAsBytes(e)));
        }
      };
      case "median" -> new Mix.Shape<List<Long>>(Types.LIST(Types.LONG)) {
        Object apply(byte[] v) throws Exception {
          List<Long> last = get(ArrayList::new);
          last.add(read(v).cents);
          if (last.size() > 30) last.remove(0);
          List<Long> all = new ArrayList<>(set(last));
          Collections.sort(all);
          return all.get(all.size() / 2);
        }
      };
      case "similar" -> new Mix.Shape<String>(Types.STRING) {
        Object apply(byte[] v) throws Exception { return distance(get(() -> ""), set(read(v).request)); }
      };
      case "archive" -> new Mix.Shape<byte[]>(PrimitiveArrayTypeInfo.BYTE_PRIMITIVE_ARRAY_TYPE_INFO) {
        Object apply(byte[] v) throws Exception {
          byte[] old = state.value();
          ByteBuffer older = ByteBuffer.wrap(old == null ? v : old);
          long total = Mix.JSON.readValue(v, Amount.class).cents + (old == null ? 0 : older.getLong());
          ByteBuffer value = ByteBuffer.allocate(ARCHIVE_BYTES).putLong(total).put(v);
          set(value.put(older.array(), older.position(), Math.min(older.remaining(), value.remaining())).array());
          return total;
        }
      };
      default -> StateFunctions.named(name);
    };
  }
}
