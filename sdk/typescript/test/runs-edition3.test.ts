// Timers, signals and continuing as new in edition 3.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import * as weir from "@weir/sdk";
import { Harness } from "@weir/sdk/testing";

weir.edition(3);

const bank = weir.service("bank");
const delays = [
  (ms: number) => new Promise((resolve) => setTimeout(resolve, ms)),
  (ms: number) => new Promise<void>((resolve) => setTimeout(() => resolve(), ms)),
];
let types = 0;

async function start(t: TestContext, body: (wf: weir.Workflow, input: string) => unknown) {
  const [type, h, warn] = [`test/run${types++}`, new Harness(), t.mock.method(console, "warn", () => undefined)];
  weir.workflow(type, { input: weir.string }, body);
  const reply = (await h.invoke(type, "k", ""))!;
  return {
    h,
    reply,
    send: (handler: string, value = "") => h.invoke(`${type}#${handler}`, "k", value),
    state: () => [h.workflow(type, "k").status, ...h.records("out").map(({ key }) => key)].join(" "),
    warnings: () => warn.mock.calls.map((call) => String(call.arguments[0])).join("\n"),
  };
}

await test("a cancellation never fires a timer, and the run compensates", async (t) => {
  for (const delay of delays) {
    for (const handler of ["cancel", "interrupt"]) {
      const { send, state, warnings } = await start(t, async (wf) => {
        const keepMoney = wf.compensate(() => wf.emit("out", "refund", ""));
        await delay(1000).catch(() => undefined);
        keepMoney();
        await wf.shield(() => wf.emit("out", "payout", ""));
      });
      await send(handler);
      assert.equal(state(), "cancelled refund");
      assert.match(warnings(), /a timer that was cleared/);
    }
  }
});

await test("a shield that awaits a cleared timer does not keep the run from compensating", async (t) => {
  for (const handler of ["cancel", "interrupt"]) {
    const { h, send, state } = await start(t, async (wf) => {
      wf.compensate(() => delays[0]!(50).then(() => wf.emit("out", "refund", "")));
      const outside = handler === "cancel" ? delays[0]!(1000) : undefined;
      await wf.shield(() => (outside ?? delays[0]!(1000)).then(() => wf.emit("out", "payout", "")));
    });
    await send(handler);
    await h.advance(49);
    assert.equal(state(), "running");
    await h.advance(2000);
    assert.equal(state(), "cancelled refund");
  }
});

await test("a timer in a shield fires on time after a cancellation", async (t) => {
  const { h, send, state } = await start(t, (wf) => wf.shield(() => delays[1]!(1000).then(() => wf.emit("out", "payout", ""))));
  await send("cancel");
  await h.advance(999);
  assert.equal(state(), "running");
  await h.advance(1);
  assert.match(state(), / payout$/);
});

await test("a late signal stays with the callback that has seen it", async (t) => {
  const { h, reply, send, warnings } = await start(t, async (wf) => {
    const paid = [false, false];
    for (const bill of [0, 1]) {
      await Promise.race([wf.signal("transfer").then(() => void (paid[bill] = true)), wf.sleep(2000)]);
      await wf.sleep(4000);
    }
    return paid;
  });
  await h.advance(4000);
  await send("signal.transfer");
  await h.advance(10_000);
  assert.deepEqual([reply.json(), warnings()], [[true, false], ""]);
});

await test("a signal in a result that nothing reads is reported", async (t) => {
  const { h, reply, send, warnings } = await start(t, async (wf) => {
    await Promise.race([(async () => (await wf.signal("a")).text())(), wf.sleep(10)]);
    await wf.sleep(10);
    return wf.signal("a");
  });
  await h.advance(15);
  await send("signal.a", "first");
  await h.advance(10);
  await send("signal.a", "second");
  assert.equal(reply.text(), "second");
  assert.match(warnings(), /unread-signal/);
});

const adder = (next: (total: () => number) => weir.Payload) => async (wf: weir.Workflow, input: string) => {
  if (input) return input;
  let total = 0;
  wf.onUpdate("add", async (update) => {
    await wf.request(bank);
    await wf.signal("confirm");
    return (total += update.json<number>());
  });
  await wf.sleep(10);
  return wf.continueAsNew(next(() => total));
};

await test("continuing as new takes its input after the running handlers", async (t) => {
  const { h, reply, send } = await start(t, adder((total) => total));
  const update = await send("update.add", "7");
  await h.advance(10);
  await h.calls()[0]!.respond(200, "");
  await send("signal.confirm");
  assert.deepEqual([update!.text(), reply.text()], ["7", "7"]);
});

await test("an input that a running handler can outdate pauses the run", async (t) => {
  const { h, send } = await start(t, adder((total) => total()));
  await send("update.add", "7");
  await assert.rejects(h.advance(10), /paused.*pass a function/);
});

await test("a handler that has just finished does not outdate an input", async (t) => {
  const { reply, send } = await start(t, async (wf, input) => input || wf.continueAsNew(await new Promise<weir.StepResult>((resolve) => wf.onSignal("a", resolve))));
  await send("signal.a", "next");
  assert.equal(reply.text(), "next");
});

await test("continuing as new waits for a handler that another message frees", async (t) => {
  for (const gate of ["condition", "promise"]) {
    const { h, reply, send } = await start(t, async (wf, input) => {
      if (input) return input;
      let [open, total] = [false, ""];
      const opened = new Promise((resolve) => wf.onSignal("open", () => resolve((open = true))));
      wf.onSignal("add", async (signal) => {
        await wf.sleep(20);
        await (gate === "promise" ? opened : wf.condition(() => open));
        total += signal.text();
      });
      await wf.sleep(10);
      return wf.continueAsNew(() => total || "lost");
    });
    await send("signal.add", "7");
    await h.advance(100);
    await send("signal.open");
    assert.equal(reply.text(), "7");
  }
});

await test("an unknown outcome outlasts a continue-as-new, and reaches the parent", async (t) => {
  weir.workflow("test/charge", { input: weir.int }, async (wf, tries) => {
    const charge = wf.request(bank, { headers: { "Idempotency-Key": "k" } });
    return tries > 0 ? (await charge).status : charge.catch(() => wf.continueAsNew(1));
  });
  const { h, reply } = await start(t, (wf) => wf.child("test/charge", 0).catch(weir.isOutcomeUnknown));
  await h.calls()[0]!.fail("timeout");
  await h.calls()[0]!.respond(409, "");
  assert.equal(reply.text(), "true");
});
