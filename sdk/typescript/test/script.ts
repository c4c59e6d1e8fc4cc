// Plays the scripts of sdk/testdata/workflow-traces/README.md in the harness.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import * as weir from "@weir/sdk";
import { Harness, type Reply } from "@weir/sdk/testing";

export interface Trace {
  name: string;
  workflow: string;
  program?: string;
  script: string[][];
}

export const readTraces = (...files: string[]) => files.flatMap((file) => JSON.parse(readFileSync(new URL(file, import.meta.url), "utf8")) as Trace[]);

// It reports each message as an effect, and holds its reply for the script.
weir.handle("trace/fn", { input: weir.string }, (ctx, value) => {
  ctx.emit("out", ctx.key, value);
  ctx.hold("reply");
});
weir.handle("trace/fn#finish", { input: weir.json<[number, string]>() }, (ctx, [status, body]) => ctx.complete("reply", body, { status }));

export async function act(h: Harness, type: string, action: string): Promise<unknown> {
  const [verb, first = "", second = "", ...rest] = action.split(" ");
  if (verb === "start") return h.invoke(type, "run", first);
  if (verb === "signal") return h.signal(type, "run", first, second);
  if (verb === "update" || verb === "query") return h[verb](type, "run", first, second);
  if (verb === "advance") return h.advance(Number(first));
  if (verb === "set") return h.setConfig("mode", first);
  if (verb === "versions") return;
  if (verb !== "reply" && verb !== "fail") return h.invoke(`${type}#${verb}`, "run", "");
  const request = h.calls().find(({ path }) => path === first);
  if (!request) return h.invoke("trace/fn#finish", first, [Number(second), rest.join(" ")]);
  return verb === "fail" ? request.fail(rest.join(" ")) : request.respond(Number(second), rest.join(" "));
}

export async function describeStatus(h: Harness, type: string): Promise<string> {
  const { status, result } = h.workflow(type, "run");
  return `${status} ${status === "failed" ? (await h.invoke(type, "run", ""))!.status : (result?.text() ?? "")}`;
}

/** The harness keeps the order of effects only within each of these groups. */
const groups = ["log", "call emit", "cancel", "request", "abort", "refused", "answer"].map((verbs) => verbs.split(" "));

function normalize(effects: string[]): string[] {
  const group = (effect: string) => groups.findIndex((verbs) => verbs.includes(effect.split(" ")[0]!));
  const distinct = effects.filter((effect, i) => effect !== "refused" || effects.indexOf(effect) === i);
  return distinct.map((effect) => effect.replace(/^send/, "call").replace(/^emit cancel /, "cancel ").trim()).sort((a, b) => group(a) - group(b));
}

export function play({ name, workflow, script }: Trace): Promise<void> {
  return test(`trace: ${name}`, async (t) => {
    const h = new Harness();
    const effects: string[] = [];
    const replies = new Set<Reply>();
    t.mock.method(console, "log", () => effects.push("log"));
    t.mock.method(console, "warn", (text: string) => text.startsWith("[weir:step-refused]") && effects.push("refused"));
    for (const [action = "", ...expected] of script) {
      const before = { records: h.records("out").length, calls: h.calls(), status: await describeStatus(h, workflow) };
      const result = await (expected.includes("paused") ? assert.rejects(act(h, workflow, action), /is paused/) : act(h, workflow, action));
      if (/^(update|query)/.test(action)) replies.add(result as Reply);
      for (const reply of replies) if (!reply.held && replies.delete(reply)) effects.push(`answer ${reply.status} ${reply.status === 200 ? reply.text() : ""}`);
      for (const { key, value } of h.records("out").slice(before.records)) effects.push(`${key ? `call ${key}` : "emit"} ${value!.text()}`);
      for (const c of h.calls()) if (!before.calls.includes(c)) effects.push(`request ${c.method} ${c.path} ${c.body.text()}`);
      for (const c of before.calls) if (!h.calls().includes(c) && c.path !== action.split(" ")[1]) effects.push(`abort ${c.path}`);
      const status = await describeStatus(h, workflow);
      if (status !== before.status && status !== "running " && action !== "kill") effects.push(status);
      const want = normalize(expected);
      const got = normalize(effects.splice(0)).map((effect, i) => (want[i]?.endsWith("*") ? `${effect.slice(0, want[i].length - 1)}*` : effect));
      assert.deepEqual(got, want, `${action}: got ${JSON.stringify(got)}, want ${JSON.stringify(want)}`);
    }
  });
}
