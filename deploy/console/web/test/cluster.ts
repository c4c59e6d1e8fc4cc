import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";
import { anyPort, binary, cleanEnv, Server } from "../scripts/weir.js";

type Edit = (text: string) => string;

/**
 * A JobManager with authentication and two TaskManagers, running the job "shop" under load. Kafka
 * is the broker of a `weir dev`, which is also the tests' empty server without authentication.
 */
export class Cluster {
  readonly token = randomBytes(24).toString("hex");
  readonly servers = new Map<string, Server>();
  url = "";
  devConsole = "";
  private readonly dir = mkdtempSync(`${tmpdir()}/weir-console-`);
  private kafka = "";
  private rpc = "";
  private stopping = false;
  private load?: Promise<void>;

  async start(): Promise<void> {
    mkdirSync(`${this.dir}/dev`);
    writeFileSync(`${this.dir}/token`, this.token, { mode: 0o600 });
    const dev = Server.dev(`${this.dir}/dev`);
    this.servers.set("dev", dev);
    this.devConsole = await dev.printed(/console +(\S+)\n/);
    this.kafka = await dev.printed(/kafka +(\S+) /);
    const leader = this.startRole("jobmanager", "jm");
    this.url = `http://${await leader.printed(/control=(\S+)\s/)}`;
    this.rpc = await leader.printed(/rpc=(\S+)\s/);
    await Promise.all([this.startTaskManager("tm-1"), this.startTaskManager("tm-2")]);
    await this.weir(["deploy", await this.project("shop", "retail")]);
    this.load = this.produceOrders();
  }

  async stop(): Promise<void> {
    this.stopping = true;
    try {
      await this.load;
    } finally {
      await Promise.all([...this.servers.values()].map((server) => server.kill()));
      rmSync(this.dir, { recursive: true, maxRetries: 3 });
    }
  }

  async startTaskManager(name: string): Promise<void> {
    const flags = ["--name", name, "--jobmanager", this.rpc, "--slots", "8"];
    await this.startRole("taskmanager", name, flags).printed(/following a new JobManager/);
  }

  private startRole(role: string, name: string, flags: string[] = []): Server {
    const server = new Server(this.dir, [role, "--data", name, ...flags], {
      WEIR_LISTEN: anyPort,
      WEIR_DATA_PLANE: anyPort,
      WEIR_RPC: anyPort,
      WEIR_KAFKA: this.kafka,
      WEIR_CHECKPOINT_STORAGE: "checkpoints",
      WEIR_JOIN_TOKEN: `join-${this.token}`,
      WEIR_ADMIN_TOKEN_FILE: "token",
    });
    this.servers.set(name, server);
    return server;
  }

  /** Builds a copy of the shop project for another job, and returns its directory. */
  async project(job: string, namespace = job, edits: { code?: Edit; settings?: Edit } = {}): Promise<string> {
    const dir = mkdtempSync(`${this.dir}/project-`);
    const read = (name: string) => readFileSync(`${import.meta.dirname}/shop/${name}`, "utf8");
    const settings = read("module.yaml").replace("name: shop", `name: ${job}`).replaceAll("retail", namespace);
    writeFileSync(`${dir}/module.yaml`, edits.settings?.(settings) ?? settings);
    writeFileSync(`${dir}/main.ts`, edits.code?.(read("main.ts")) ?? read("main.ts"));
    await this.weir(["build", dir]);
    return dir;
  }

  /** Runs the CLI as an administrator, and returns its output. */
  async weir(args: string[], input?: string): Promise<string> {
    const env = { ...cleanEnv, WEIR_SERVER: this.url, WEIR_TOKEN: this.token, WEIR_KAFKA: this.kafka };
    const run = promisify(execFile)(binary, args, { cwd: this.dir, env });
    run.child.stdin?.end(input);
    return (await run).stdout;
  }

  /** Calls the control API as an administrator. */
  async call<T>(method: string, path: string, body?: unknown): Promise<T> {
    const headers = { Authorization: `Bearer ${this.token}`, "Content-Type": "application/json" };
    const response = await fetch(this.url + path, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path}: ${text}`);
    return JSON.parse(text || "null") as T;
  }

  /** Produces a batch of orders every second. The hottest cart is customer-0. */
  private async produceOrders(): Promise<void> {
    const skus = ["tea", "coffee", "cocoa", "honey", "oats", "rice", "salt"];
    for (let batch = 0; !this.stopping; batch++) {
      const orders = Array.from(
        { length: 400 + 150 * Math.sin(batch / 9) },
        (_, i) =>
          `customer-${Math.floor(500 * ((i * 0.618) % 1) ** 4)} {"sku":"${skus[i % skus.length]}","qty":${1 + (i % 3)}}\n`,
      );
      await Promise.all([this.weir(["produce", "retail-orders", "--stdin"], orders.join("")), setTimeout(1000)]);
    }
  }
}
