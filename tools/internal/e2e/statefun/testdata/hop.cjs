// The second hop of the chain in statefun_test.go.
const http = require("node:http");
const { StateFun, kafkaEgressMessage, messageBuilder } = require("apache-flink-statefun");

const functions = new StateFun();
functions.bind({
  typename: "js/hop",
  specs: [{ name: "count", type: StateFun.intType(), expireAfterWrite: 3_600_000 }],
  fn(context, message) {
    const { id } = context.self;
    const to = (typename, value) => messageBuilder({ typename, id, value, valueType: StateFun.stringType() });
    if (context.caller.typename === "weir/caller") {
      const reply = { typename: context.caller.typename, id: context.caller.id, value: context.storage.count, valueType: StateFun.intType() };
      context.send(messageBuilder(reply.value ? reply : { typename: "weir/error", id: "404", value: "no count" }));
      return;
    }
    if (context.caller.typename === "js/hop") {
      context.send(kafkaEgressMessage({ typename: "chain/out", topic: "out", key: id, value: message.asString() }));
      return;
    }
    const count = (context.storage.count ?? 0) + 1;
    context.storage.count = count;
    context.send(to("chain/wasm", `${message.asString()} ${count}`));
    if (count === 1) {
      for (const token of ["kept", "cancelled"]) context.sendAfter(200, to("js/hop", `js ${token}`), token);
      context.cancelDelayedMessage("cancelled");
    }
  },
});
http.createServer(functions.handler()).listen(Number(process.env.PORT), "127.0.0.1");
