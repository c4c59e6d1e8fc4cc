// The order saga of workflow_test.go. Each effect writes a record with the order's key.
import * as weir from "@weir/sdk";

// The test raises this number to deploy another version.
const newest = 1;

const payments = weir.service("payments");
const taken = weir.value("taken", weir.int);

for (const [name, change] of Object.entries({ reserve: 1, release: -1 })) {
  weir.handle(`shop/item#${name}`, { input: weir.string }, (ctx, order) => {
    taken.set(ctx, (taken.get(ctx) ?? 0) + change);
    ctx.emit("out", order, name);
  });
}

weir.handle("shop/item", { input: weir.string }, (ctx) => ctx.reply(taken.get(ctx) ?? 0));

weir.workflow("shop/shipment", { input: weir.string }, async (wf, fate) => {
  await wf.sleep(Math.random() * 200);
  if (fate === "undeliverable") throw new weir.TerminalError(422, fate);
  wf.emit("out", wf.key, "ship");
});

for (let version = 1; version <= newest; version++) {
  weir.workflow("shop/order", { input: weir.json<{ item: string; fate: string }>(), version }, async (wf, { item, fate }) => {
    const reference = `v${version}/${Date.now()}/${crypto.randomUUID()}`;
    const pay = (action: string) => wf.request(payments, { path: `/${action}/${wf.key}`, body: reference });
    let charged = false;
    wf.emit("out", wf.key, `begin ${reference}`);
    await wf.call("shop/item#reserve", item, wf.key);
    try {
      const approval = await Promise.race([wf.signal("approved"), wf.sleep(fate === "expired" ? 300 : 86_400_000)]);
      if (!approval) throw new weir.TerminalError(408, "expired");
      charged = (await pay("charge")).ok;
      if (!charged) throw new weir.TerminalError(402, "declined");
      await wf.call("shop/shipment", wf.key, fate);
      return reference;
    } catch (error) {
      await Promise.all([charged && pay("refund"), wf.call("shop/item#release", item, wf.key)]);
      throw error;
    } finally {
      wf.emit("out", wf.key, `end ${reference}`);
    }
  });
}
