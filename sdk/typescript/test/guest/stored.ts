// A function whose stored state the engine's tests check.
import * as weir from "@weir/sdk";

const codec = weir.json({ parse: (value) => ({ name: (value as { name: string }).name.trim() }) });
const user = weir.migrate(weir.value("user", codec), weir.value("user", weir.string), (text) => JSON.parse(text) as { name: string });

weir.handle("test/stored", { input: weir.bytes, states: [user, weir.list("friends", codec)] }, () => {
  throw new Error("a check must not run the handler");
});
