import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { type Idle, type Input, type Run, type System, until } from "../driver.ts";

const api = "http://127.0.0.1:8088/v1";
const functions = "http://127.0.0.1:8089/in";

/** Starts a server, and deploys main.ts. */
export async function startWeir(): Promise<System> {
  const weir = process.env.WEIR_BIN!;
  const dir = mkdtempSync(join(tmpdir(), "weir-temporal-"));
  const module = join(dir, "patterns.wasm");
  execFileSync(weir, ["build", import.meta.dirname, "--file", module]);
  copyFileSync(join(import.meta.dirname, "module.yaml"), join(dir, "module.yaml"));
  const server = spawn(weir, ["server"], { cwd: dir, stdio: "ignore" });
  server.unref();
  await until("Weir to start", () => fetch(`${api}/jobs`).then((r) => r.ok, () => false));
  execFileSync(weir, ["deploy", module, "--server=http://127.0.0.1:8088"]);
  return {
    run: (pattern, id) => new WeirRun(`t/${pattern}`, id),
    async stop() {
      server.ref();
      if (server.kill("SIGKILL")) await once(server, "exit");
      rmSync(dir, { recursive: true });
    },
  };
}

interface Description {
  status: string;
  updated: string;
  journalBytes: number;
  attempts?: number;
  error?: string;
  result?: { text: string };
  steps: { kind: string; target: string; key: string; status: string; due?: string }[];
}

/** Describes a run, followed by the children whose results it has not received. */
async function describe(workflow: string, key: string): Promise<(Description | undefined)[]> {
  const response = await fetch(`${api}/jobs/patterns/workflows/run?${new URLSearchParams({ workflow, key })}`);
  const run = (await response.json()) as Description;
  if (response.status === 404) return [undefined];
  assert.ok(response.ok && run.status !== "paused", run.error ?? JSON.stringify(run));
  const children = run.steps.filter((s) => s.kind === "child" && !["completed", "failed", "refused"].includes(s.status));
  const below = await Promise.all(children.map((s) => describe(s.target, s.key)));
  return [{ ...run, checkpoint: 0 } as Description, ...below.flat()];
}

/** Returns the body, or "error" for a refusal. */
async function send(path: string, init: RequestInit = {}): Promise<string> {
  const response = await fetch(`${functions}/${path}`, { method: "POST", ...init });
  const text = await response.text();
  assert.ok(response.status < 500, text);
  return response.ok ? text : "error";
}

class WeirRun implements Run {
  readonly #path: string;

  constructor(
    private readonly type: string,
    private readonly key: string,
  ) {
    this.#path = `${type}/${key}`;
  }

  async start(input: Input): Promise<void> {
    assert.notEqual(await send(this.#path, { body: JSON.stringify(input), headers: { prefer: "respond-async" } }), "error");
  }

  async signal(name: string, value: number): Promise<boolean> {
    return (await send(`${this.#path}/signal.${name}`, { body: `${value}` })) !== "error";
  }

  async update(name: string, value: number): Promise<{ answer: Promise<string> }> {
    const journal = async () => (await describe(this.type, this.key))[0]?.journalBytes;
    const before = await journal();
    let answered = false;
    const answer = send(`${this.#path}/update.${name}`, { body: `${value}` }).finally(() => (answered = true));
    await until("Weir to take an update", async () => answered || (await journal()) !== before);
    return { answer };
  }

  query(name: string): Promise<string> {
    return send(`${this.#path}/query.${name}`, { method: "GET" });
  }

  async cancel(): Promise<void> {
    await send(`${this.#path}/cancel`);
  }

  async kill(): Promise<void> {
    await send(`${this.#path}/kill`);
  }

  async idle(): Promise<Idle | undefined> {
    const runs = await describe(this.type, this.key);
    if (!runs.every((run) => run !== undefined) || runs.some((run) => run.attempts)) return;
    const open = runs.flatMap((run) => run.steps).filter((s) => s.status === "waiting");
    if (open.some((s) => s.kind === "call" || (s.kind !== "request" && s.due && Date.parse(s.due) <= Date.now()))) return;
    // The job has one task, so this reply comes after the commit of every message that was queued.
    await send("t/echo/barrier", { body: "0" });
    if (!isDeepStrictEqual(runs, await describe(this.type, this.key))) return;
    const { status, result } = runs[0];
    return {
      requests: open.filter((s) => s.kind === "request").map((s) => s.key.split("/")[2]),
      outcome: status === "running" ? undefined : status === "completed" ? result?.text : status,
    };
  }
}
