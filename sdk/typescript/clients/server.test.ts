// Run it with tools/test-api-clients.sh. TOKENS sets the length of the long answers, and EDITION that of the module.
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { observeWebApis } from "./app/web.ts";
import { mock, received, words } from "./mock.ts";

const root = mkdtempSync(join(tmpdir(), "weir-clients-"));
const clients = ["openai", "ai"];
const edition = process.env.EDITION ?? "3";
let server: ChildProcess;
let log = "";

async function until(holds: () => unknown): Promise<void> {
  for (const deadline = Date.now() + 180_000; !(await holds()); await setTimeout(20)) {
    assert(server.exitCode === null && Date.now() < deadline && !/paused|init-failed/.test(log), log);
  }
}

async function start(): Promise<void> {
  const flags = ["listen", "data-plane", "kafka"].map((flag, i) => `--${flag}=127.0.0.1:${23101 + i}`);
  const { length } = log;
  server = spawn(process.env.WEIR_BIN!, ["dev", ...flags], { cwd: join(root, "app") });
  for (const output of [server.stdout!, server.stderr!]) output.on("data", (chunk) => (log += String(chunk)));
  await until(() => /job app\b/.test(log.slice(length)));
}

async function kill(): Promise<void> {
  if (server.kill("SIGKILL")) await once(server, "exit");
}

async function call(path: string, body?: string, headers: Record<string, string> = {}): Promise<string> {
  const response = await fetch(`http://127.0.0.1:23102/in/app/${path}`, { method: body === undefined ? "GET" : "POST", body, headers });
  return await response.text();
}

const begin = (run: string, input: string) => call(run, input, { prefer: "respond-async" });
const shown = (key: string, count: number) => until(async () => Number(await call(`room/${key}/count`)) === count);
const requestsOf = (key: string) => received.filter(({ request, body }) => (request.url + body).includes(key));

async function result(run: string): Promise<string> {
  await until(async () => /"(completed|failed|cancelled)"/.test(await call(`${run}/status`)));
  return await call(`${run}/result`);
}

async function finish(run: string, input = ""): Promise<string> {
  await begin(run, input);
  return await result(run);
}

before(async () => {
  cpSync(join(import.meta.dirname, "app"), join(root, "app"), { recursive: true });
  const main = join(root, "app/main.ts");
  writeFileSync(main, readFileSync(main, "utf8").replace("weir.edition(3)", `weir.edition(${edition})`));
  symlinkSync(join(import.meta.dirname, "node_modules"), join(root, "node_modules"));
  await once(mock.listen(23100, "127.0.0.1"), "listening");
  await start();
});

after(async () => {
  await kill();
  mock.close().closeAllConnections();
  rmSync(root, { recursive: true });
});

test("the web APIs agree with Node.js", async () => {
  assert.deepEqual(JSON.parse(await finish("web/w")), await observeWebApis());
});

test("clients work with the host's credentials", async () => {
  assert.equal(await finish("ask/plain-ask", "1"), "é0 ");
  assert.equal(await finish("charge/plain-charge"), "plain-charge");
  assert.equal(await finish("upload/u", "plain-é"), "a.txt: plain-é");
  assert.deepEqual(requestsOf("plain-").map(({ request }) => request.headers.authorization), Array(3).fill("Bearer from-the-host"));
});

test("a client's retries without a key are new requests, except in edition 2", async () => {
  assert.equal(await finish("ask/retried", "busy"), "429 slow down");
  const keys = requestsOf("retried").map(({ request }) => request.headers["idempotency-key"]);
  assert.deepEqual([keys.length, new Set(keys).size], edition === "2" ? [3 + 2, 1] : [3 * 3, 3]);
});

test("stripe's retries keep their key, and a payment in progress is not declined", async () => {
  assert.equal(await finish("pay/slow-payment"), "unknown");
  const keys = requestsOf("slow-payment").map(({ request }) => request.headers["idempotency-key"]);
  assert.deepEqual(keys, Array(3).fill(keys[0]));
});

test("a client's uncaught error fails the run", async () => {
  assert.match(await finish("uncaught/limited", "busy"), /429 slow down/);
  assert.match(await finish("uncaught/early", "aborted"), /AbortError/);
});

test("a cancellation never ends a delay early", async () => {
  await begin("delay/delayed", "");
  await shown("delayed", 1);
  await call("delay/delayed/cancel", "");
  assert.match(await result("delay/delayed"), edition === "2" ? /^caught CancelledError$/ : /"type":"workflow-cancelled"/);
});

for (const client of clients) {
  test(`${client} streams a long answer next to short ones`, async () => {
    await Promise.all([Number(process.env.TOKENS ?? 600), 30, 31].map(async (count) => {
      assert.equal(await finish(`${client}/${client}${count}`, String(count)), words(count).join(""));
      await shown(`${client}${count}`, count);
    }));
  });

  test(`a stop or cancellation closes the connection of ${client}`, async () => {
    for (const [handler, want] of [["signal.stop", /^é0 é1 $/], ["cancel", /cancelled/]] as const) {
      const key = `${handler}-${client}`;
      await begin(`${client}/${key}`, "stalls");
      await shown(key, 2);
      await call(`${client}/${key}/${handler}`, "");
      assert.match(await result(`${client}/${key}`), want);
      await until(() => requestsOf(key)[0]!.response.closed);
    }
  });
}

test("after kill -9, no request is repeated, tools continue and streams report the break", async () => {
  const modes = ["stream", "whole"];
  await Promise.all([
    ...modes.map((mode) => begin(`agent/crash-${mode}`, mode).then(() => shown(`crash-${mode}`, 1))),
    ...clients.map((client) => begin(`${client}/crash-${client}`, "stalls").then(() => shown(`crash-${client}`, 2))),
  ]);
  await kill();
  await start();
  for (const mode of modes) {
    await call(`agent/crash-${mode}/signal.approve`, "");
    assert.equal(await result(`agent/crash-${mode}`), `charge=crash-${mode}&amount=5`);
    assert.deepEqual(requestsOf(`crash-${mode}`).map(({ request }) => request.url!.split("/")[2]), ["chat", "charges", "refunds", "chat"]);
  }
  for (const client of clients) {
    assert.match(await result(`${client}/crash-${client}`), /broke off/);
    assert.equal(requestsOf(`crash-${client}`).length, 1);
  }
});

test("library code causes no workflow warnings", () => {
  const withoutDelay = log.replaceAll(/^.*app\/delay delayed.*$/gm, ""); // edition 3 ends that run, and says so
  assert.doesNotMatch(withoutDelay, /unfinished-|unread-signal|workflow-cancellation|not awaited yet/);
});
