import * as weir from "@weir/sdk";

const prefix = weir.config("prefix");
const text = { input: weir.string };

weir.mapStep("test/lower", text, (s) => s.toLowerCase());
weir.flatMapStep("test/split", text, (s) => s.split(","));
weir.filterStep("test/filter", text, (s) => s !== "skip");
weir.step("test/parse", text, (ctx, item, out) => {
  const [key, at] = item.split(" ");
  if (key === "mark") return out.emitWatermark(Number(at));
  ctx.setEventTime(Number(at));
  out.collect(prefix.get(ctx) + key, Number(at));
});

weir.handleFullWindow("test/all", {
  input: weir.json<number>(),
  windows: weir.tumbling(100),
  eventTime: { after: ["test/alarm"] },
  fire: (ctx, window, all) => ctx.emit("out", "k", `all ${window.end} ${all.length}`),
});

weir.handleWindow("test/sum", {
  input: weir.int,
  windows: weir.session(10),
  initial: () => 0,
  add: (_ctx, sum, n) => sum + n,
  merge: (a, b) => a + b,
  late: (ctx, n) => ctx.emit("out", "k", `late ${n} ${ctx.late}`),
  fire(ctx, { start, end }, sum) {
    ctx.send("test/alarm", ctx.key, sum);
    ctx.emit("out", "k", `sum ${ctx.key} ${start}-${end} ${sum}`);
  },
});

weir.handle("test/alarm", { input: weir.int, eventTime: { after: ["test/sum"] } }, (ctx, n) => {
  for (const token of ["replaced", "replaced", "canceled"]) {
    ctx.sendAt(ctx.eventTime + 5, "test/alarm#ring", ctx.key, n, { token });
  }
  ctx.cancel("canceled");
});
weir.handleInternal("test/alarm#ring", { input: weir.int }, (ctx, n) => {
  ctx.send("test/all", "all", n);
  ctx.emit("out", "k", `ring ${ctx.eventTime} ${ctx.watermark} ${ctx.inputEnded}`);
});
