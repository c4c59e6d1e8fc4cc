// The job for the browser tests of workflows, services and end users.
import * as weir from "@weir/sdk";

const day = 86_400_000;
const payments = weir.service("payments");
const lot = weir.value("lot", weir.json<{ title: string; price: number }>());

weir.handle("market/lot#bid", { input: weir.json<{ price: number }>(), states: [lot] }, (ctx, { price }) => {
  if (!price) throw new Error(JSON.stringify([{ path: ["price"], message: "Required" }], null, 2));
  lot.set(ctx, { title: "A long description. ".repeat(20), price });
  ctx.send("market/volume", ctx.key, price);
  ctx.reply(`leading with ${price}`);
});
weir.handleRead("market/lot#get", { states: [lot] }, (ctx) => ctx.reply(`price ${lot.get(ctx)?.price}`));
weir.handle("market/lot#pay", { input: weir.string }, (ctx) => {
  payments.call(ctx, { path: "/busy", handler: "paid" });
  ctx.sendAfter(day, "market/lot#pay", ctx.key, "", { token: "reminder" });
  ctx.hold("payment");
});
weir.handleResult("market/lot#paid", {}, (ctx) => ctx.complete("payment", "paid"));

weir.handleFullWindow("market/volume", {
  input: weir.json<number>(),
  windows: weir.count(1000),
  fire: () => {},
});

weir.handle("market/profile", { input: weir.string }, (ctx) => {
  ctx.reply([ctx.method, ctx.claims?.sub, ctx.claims?.role, ctx.header("x-note"), ctx.query("q")].join(" "));
});

weir.handle("market/stock", { input: weir.int }, (ctx, n) => ctx.reply(`reserved ${n}`));

weir.workflow("market/checkout", { input: weir.json<{ items: number; bug?: string }>() }, async (wf, order) => {
  for (let i = 1; i <= order.items; i++) await wf.call("market/stock", `item-${i}`, i);
  if (order.bug) throw new Error(order.bug);
  const approval = await Promise.race([wf.signal("approved"), wf.sleep(day)]);
  await wf.request(payments, { path: "/charges" });
  await wf.call("market/shipment", `parcel-${wf.key}`);
  return `approved by ${approval?.text()}`;
});

weir.workflow("market/shipment", { input: weir.string }, async (wf) => {
  if (wf.key === "busy") await wf.request(payments, { path: "/busy" });
  await wf.signal("delivered");
});
