import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { promisify } from "node:util";
import { binary, cleanEnv, Server } from "../scripts/weir.js";

/** A `weir dev` that runs the job "market", and the payment service that the job calls. */
export class Market {
  url = "";
  private readonly dir = mkdtempSync(`${tmpdir()}/weir-console-`);
  private readonly home = mkdtempSync(`${this.dir}/dev-`);
  private readonly service = createServer((request, response) =>
    response.writeHead(request.url === "/busy" ? 503 : 201).end(),
  );

  constructor(private readonly servers: Map<string, Server>) {}

  async start(): Promise<void> {
    await once(this.service.listen(0, "127.0.0.1"), "listening");
    await this.restart();
    await this.weir("deploy", await this.build());
  }

  /** Kills the server if it is running, and starts it with the same data and address. */
  async restart(): Promise<void> {
    await this.servers.get("market")?.kill();
    const server = Server.dev(this.home, this.url ? new URL(this.url).host : undefined);
    this.servers.set("market", server);
    this.url = new URL(await server.printed(/console +(\S+)\n/)).origin;
  }

  async stop(): Promise<void> {
    await this.servers.get("market")?.kill();
    this.service.close();
    rmSync(this.dir, { recursive: true, maxRetries: 3 });
  }

  /** Builds a version of the job, and returns the path of its module. */
  async build(edit = (code: string) => code): Promise<string> {
    const dir = mkdtempSync(`${this.dir}/project-`);
    const read = (name: string) => readFileSync(`${import.meta.dirname}/market/${name}`, "utf8");
    const service = `http://127.0.0.1:${(this.service.address() as AddressInfo).port}`;
    writeFileSync(`${dir}/module.yaml`, read("module.yaml").replaceAll("SERVICE", service));
    writeFileSync(`${dir}/main.ts`, edit(read("main.ts")));
    await this.weir("build", dir);
    return `${dir}/market.wasm`;
  }

  page = (tab = ""): string => `${this.url}/ui/jobs/market${tab && `/${tab}`}`;

  /** Invokes a function or starts a run, and waits only for the commit. */
  async post(path: string, body: object): Promise<void> {
    const response = await fetch(`${this.url}/in/market/${path}`, {
      method: "POST",
      headers: { Prefer: "respond-async" },
      body: JSON.stringify(body),
    });
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
  }

  private weir = (...args: string[]) =>
    promisify(execFile)(binary, args, { env: { ...cleanEnv, WEIR_SERVER: this.url } });
}
