import com.sun.net.httpserver.HttpServer;
import java.net.InetSocketAddress;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.apache.flink.statefun.sdk.java.*;
import org.apache.flink.statefun.sdk.java.io.KafkaEgressMessage;
import org.apache.flink.statefun.sdk.java.message.Message;
import org.apache.flink.statefun.sdk.java.message.MessageBuilder;
import org.apache.flink.statefun.sdk.java.slice.Slices;

/** The last hop of the chain in statefun_test.go. */
public final class Hop implements StatefulFunction {
  private static final ValueSpec<Long> COUNT = ValueSpec.named("count").withLongType();

  @Override
  public CompletableFuture<Void> apply(Context context, Message message) {
    Address caller = context.caller().orElseThrow();
    if (caller.type().asTypeNameString().equals("weir/caller")) {
      context.send(context.storage().get(COUNT).map(count -> MessageBuilder.forAddress(caller).withValue(count.longValue()))
          .orElse(MessageBuilder.forAddress(TypeName.typeNameFromString("weir/error"), "404").withValue("no count")).build());
      return context.done();
    }
    String text = message.asUtf8String();
    if (!caller.equals(context.self())) {
      long count = context.storage().get(COUNT).orElse(0L) + 1;
      context.storage().set(COUNT, count);
      text += " " + count + " " + caller.type().asTypeNameString();
      if (count == 1) {
        for (String token : List.of("kept", "cancelled")) {
          context.sendAfter(Duration.ofMillis(200), token, MessageBuilder.forAddress(context.self()).withValue("java " + token).build());
        }
        context.cancelDelayedMessage("cancelled");
      }
    }
    context.send(KafkaEgressMessage.forEgress(TypeName.typeNameFromString("chain/out"))
        .withTopic("out").withUtf8Key(context.self().id()).withUtf8Value(text).build());
    return context.done();
  }

  public static void main(String[] args) throws Exception {
    var spec = StatefulFunctionSpec.builder(TypeName.typeNameFromString("java/hop")).withValueSpec(COUNT).withSupplier(Hop::new).build();
    var handler = new StatefulFunctions().withStatefulFunction(spec).requestReplyHandler();
    var server = HttpServer.create(new InetSocketAddress("127.0.0.1", Integer.parseInt(System.getenv("PORT"))), 1024);
    server.createContext("/", exchange -> {
      byte[] body = handler.handle(Slices.wrap(exchange.getRequestBody().readAllBytes())).join().toByteArray();
      exchange.getResponseHeaders().set("Content-Type", "application/octet-stream");
      exchange.sendResponseHeaders(200, body.length);
      exchange.getResponseBody().write(body);
      exchange.close();
    });
    server.start();
  }
}
