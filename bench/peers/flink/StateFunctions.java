import java.util.*;
import org.apache.flink.api.common.typeinfo.Types;

/** The functions of tools/internal/bench/guest/state as a Flink user writes them. */
public class StateFunctions {
  public static class Payment { public String merchant; public long cents; }
  public static class Moments { public long count; public double mean, squares, trend; }
  public static class Summary { public double trend, deviation; }
  public static class Leader { public String merchant; public long cents, score; }
  public static class Board { public long seen; public List<Leader> leaders = new ArrayList<>(); }

  static Payment read(byte[] v) throws Exception { return Mix.JSON.readValue(v, Payment.class); }

  static Mix.Shape<?> named(String name) {
    return switch (name) {
      case "stats" -> new Mix.Shape<Moments>(Types.POJO(Moments.class)) {
        Object apply(byte[] v) throws Exception {
          Moments m = get(Moments::new);
          double amount = read(v).cents / 100.0, delta = amount - m.mean;
          m.count++;
          m.mean += delta / m.count;
          m.squares += delta * (amount - m.mean);
          m.trend += (amount - m.trend) / 10;
          set(m);
          Summary s = new Summary();
          s.trend = m.trend;
          s.deviation = Math.sqrt(m.squares / m.count);
          return s;
        }
      };
      case "leaders" -> new Mix.Shape<Board>(Types.POJO(Board.class, Map.of("seen", Types.LONG, "leaders", Types.LIST(Types.POJO(Leader.class))))) {
        Object apply(byte[] v) throws Exception {
          Payment p = read(v);
          Board b = get(Board::new);
          Leader l = new Leader();
          l.merchant = p.merchant;
          l.cents = p.cents;
          l.score = p.cents + 500 * ++b.seen;
          b.leaders.add(l);
          b.leaders.sort((x, y) -> Long.compare(y.score, x.score));
          if (b.leaders.size() > 10) b.leaders.remove(10);
          return set(b).leaders.get(0);
        }
      };
      case "counters" -> new Mix.Shape<Map<String, Long>>(Types.MAP(Types.STRING, Types.LONG)) {
        Object apply(byte[] v) throws Exception {
          Map<String, Long> counts = get(HashMap::new);
          Long count = counts.merge("band-" + read(v).cents / 5000, 1L, Long::sum);
          set(counts);
          return count;
        }
      };
      default -> throw new IllegalArgumentException("unknown function " + name);
    };
  }
}
