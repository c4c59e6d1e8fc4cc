import java.security.MessageDigest;
import java.time.OffsetDateTime;
import java.util.*;
import java.util.regex.*;
import org.apache.avro.Schema;
import org.apache.avro.generic.*;
import org.apache.avro.io.*;
import org.apache.flink.api.common.state.*;
import org.apache.flink.api.common.typeinfo.Types;

/** The functions of tools/internal/bench/guest/mix as a Flink user writes them. */
public class MixFunctions {
  public static class Payment { public String id, merchant; public long cents; }
  public static class Tracked { public String at; public Map<String, Object> properties; }
  public static class Logged { public String card, request; }
  static final Pattern LINE = Pattern.compile("^(\\w+) (\\S+) HTTP/[\\d.]+ (\\d{3})$");

  static Mix.Shape<?> named(String name) {
    return switch (name) {
      case "sum" -> new Mix.Shape<Long>(Types.LONG) {
        Object apply(byte[] v) throws Exception { return set(get(() -> 0L) + Mix.JSON.readValue(v, Payment.class).cents); }
      };
      case "history" -> new Mix.Shape<List<Payment>>(Types.LIST(Types.POJO(Payment.class))) {
        Object apply(byte[] v) throws Exception {
          List<Payment> last = get(ArrayList::new);
          last.add(Mix.JSON.readValue(v, Payment.class));
          if (last.size() > 50) last.remove(0);
          long sum = 0;
          for (Payment p : set(last)) sum += p.cents;
          return sum;
        }
      };
      case "entries" -> new Mix.Shape<Long>(Types.LONG) {
        transient MapState<String, Long> spent;
        Object apply(byte[] v) throws Exception {
          if (spent == null) spent = getRuntimeContext().getMapState(new MapStateDescriptor<>("spent", Types.STRING, Types.LONG));
          Payment p = Mix.JSON.readValue(v, Payment.class);
          long sum = Objects.requireNonNullElse(spent.get(p.merchant), 0L) + p.cents;
          spent.put(p.merchant, sum);
          return sum;
        }
      };
      case "loose" -> new Mix.Shape<Long>(Types.LONG) {
        Object apply(byte[] v) throws Exception {
          Tracked t = Mix.JSON.readValue(v, Tracked.class);
          return set(get(() -> 0L) + ((Number) t.properties.get("seats")).longValue() + OffsetDateTime.parse(t.at).getHour());
        }
      };
      case "text" -> new Mix.Shape<Long>(Types.LONG) {
        Object apply(byte[] v) throws Exception {
          Logged l = Mix.JSON.readValue(v, Logged.class);
          Matcher m = LINE.matcher(l.request);
          m.find();
          String user = HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(l.card.getBytes()));
          return List.of(user, m.group(2), String.format("%s #%d", m.group(3), set(get(() -> 0L) + 1)));
        }
      };
      case "avro" -> new Mix.Shape<Long>(Types.LONG) {
        transient GenericDatumReader<GenericRecord> reader;
        transient BinaryDecoder decoder;
        Object apply(byte[] v) throws Exception {
          if (reader == null) reader = new GenericDatumReader<>(new Schema.Parser().parse(System.getProperty("schema")));
          decoder = DecoderFactory.get().binaryDecoder(v, 5, v.length - 5, decoder);
          return set(get(() -> 0L) + (Long) reader.read(null, decoder).get("cents"));
        }
      };
      default -> ExtraFunctions.named(name);
    };
  }
}
