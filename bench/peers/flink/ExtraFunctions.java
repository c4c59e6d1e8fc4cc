import java.net.URI;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.time.OffsetDateTime;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.util.*;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;

/** The functions of tools/internal/bench/guest/extras as a Flink user writes them. */
public class ExtraFunctions {
  static Mix.Shape<?> named(String name) {
    return switch (name) {
      case "top" -> new Top();
      case "envelope" -> new Forward();
      case "invoice" -> new Bill();
      case "geo" -> new Geo();
      case "sign" -> new Sign();
      case "recent" -> new Recent();
      default -> MoreFunctions.named(name);
    };
  }

  abstract static class Numbered extends Mix.Shape<Long> {
    Numbered() { super(Types.LONG); }
    long next() throws Exception { return set(get(() -> 0L) + 1); }
  }

  public static class Purchase { public String merchant; public long cents; }
  public static class Counters { public long events; public Map<String, Long> byBand = new HashMap<>(); }
  public record Rank(String band, long count) {}

  static class Top extends Mix.Shape<Counters> {
    static final Comparator<Rank> ORDER = Comparator.comparingLong(Rank::count).reversed().thenComparing(Rank::band);

    Top() { super(Types.POJO(Counters.class, Map.of("events", Types.LONG, "byBand", Types.MAP(Types.STRING, Types.LONG)))); }

    Object apply(byte[] v) throws Exception {
      Counters s = get(Counters::new);
      s.events++;
      s.byBand.merge("band-" + Mix.JSON.readValue(v, Purchase.class).cents / 5000, 1L, Long::sum);
      List<Rank> ranks = new ArrayList<>();
      set(s).byBand.forEach((band, count) -> ranks.add(new Rank(band, count)));
      ranks.sort(ORDER);
      return ranks.subList(0, Math.min(3, ranks.size()));
    }
  }

  public static class Envelope { public UUID id; public String type; public long sequence; public JsonNode properties; }

  static class Forward extends Numbered {
    Object apply(byte[] v) throws Exception {
      Envelope e = Mix.JSON.readValue(v, Envelope.class);
      e.type = "payment." + e.properties.get("plan").asText();
      e.sequence = next();
      return e;
    }
  }

  public static class Address { public String city, country; }
  public static class Customer { public String name; public Address address; }
  public static class Coupon { public long percent; }
  public static class Item { public String sku; public long qty, cents; public List<String> tags; }
  public static class Cart { public String id; public Customer customer; public Coupon coupon; public List<Item> items; }
  public record Line(String sku, long net, long tax) {}
  public record Invoice(long number, String cart, Customer billTo, List<Line> lines, long total) {}

  static class Bill extends Numbered {
    static final Map<String, Long> TAX_PERCENT = Map.of("DE", 19L, "FR", 20L, "JP", 10L);

    Object apply(byte[] v) throws Exception {
      Cart cart = Mix.JSON.readValue(v, Cart.class);
      List<Line> lines = new ArrayList<>();
      long total = 0;
      for (Item item : cart.items) {
        long net = item.qty * item.cents;
        if (cart.coupon != null && !item.tags.contains("sale")) net -= net * cart.coupon.percent / 100;
        long tax = net * TAX_PERCENT.get(cart.customer.address.country) / 100;
        lines.add(new Line(item.sku.toUpperCase(Locale.ROOT), net, tax));
        total += net + tax;
      }
      return new Invoice(next(), cart.id, cart.customer, lines, total);
    }
  }

  public static class Located { public double cents, lat, lon; }
  public static class Track { public double n, mean, m2, lat, lon; }

  static class Geo extends Mix.Shape<Track> {
    static final double RADIANS = Math.PI / 180, EARTH_KM = 6371;

    Geo() { super(Types.POJO(Track.class)); }

    Object apply(byte[] v) throws Exception {
      Located p = Mix.JSON.readValue(v, Located.class);
      Track t = get(Track::new);
      double a = Math.pow(Math.sin((p.lat - t.lat) * RADIANS / 2), 2)
          + Math.cos(t.lat * RADIANS) * Math.cos(p.lat * RADIANS) * Math.pow(Math.sin((p.lon - t.lon) * RADIANS / 2), 2);
      double delta = p.cents - t.mean;
      t.n++;
      t.mean += delta / t.n;
      t.m2 += delta * (p.cents - t.mean);
      t.lat = p.lat;
      t.lon = p.lon;
      set(t);
      return Map.of("km", 2 * EARTH_KM * Math.asin(Math.sqrt(a)), "mean", t.mean, "deviation", Math.sqrt(t.m2 / t.n));
    }
  }

  public static class Visit { public String at, request; }

  static class Sign extends Numbered {
    static final DateTimeFormatter UTC = DateTimeFormatter.ofPattern("uuuu-MM-dd HH:mm:ss").withZone(ZoneOffset.UTC);

    Object apply(byte[] v) throws Exception {
      Visit visit = Mix.JSON.readValue(v, Visit.class);
      URI target = new URI(visit.request.split(" ")[1]);
      Map<String, String> query = new HashMap<>();
      for (String parameter : target.getRawQuery().split("&")) {
        String[] pair = parameter.split("=", 2);
        query.put(pair[0], URLDecoder.decode(pair[1], StandardCharsets.UTF_8));
      }
      String claim = String.join("|", target.getPath().split("/")[3], query.get("src"), UTC.format(OffsetDateTime.parse(visit.at)));
      Mac mac = Mac.getInstance("HmacSHA256");
      mac.init(new SecretKeySpec("benchmark".getBytes(), "HmacSHA256"));
      return Map.of("claim", claim, "signature", Base64.getEncoder().encodeToString(mac.doFinal(claim.getBytes())), "sequence", next());
    }
  }

  /** Keeps the list as one value, because ListState cannot drop an element without a copy. */
  static class Recent extends Mix.Shape<List<Purchase>> {
    Recent() { super(Types.LIST(Types.POJO(Purchase.class))); }

    Object apply(byte[] v) throws Exception {
      Purchase p = Mix.JSON.readValue(v, Purchase.class);
      List<Purchase> window = get(ArrayList::new);
      window.add(p);
      if (window.size() > 20) window.remove(0);
      for (Purchase earlier : set(window)) {
        if (earlier.cents > p.cents) p = earlier;
      }
      return p;
    }
  }
}
