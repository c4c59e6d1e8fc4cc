// Runs everything on loopback: the static page, the identity provider, the back office and weir dev.
import { build } from "esbuild";
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { createServer, type RequestListener, type Server } from "node:http";
import { extname, join } from "node:path";
import { createInterface } from "node:readline";
import { promisify } from "node:util";
import { backoffice } from "./backoffice.ts";
import { identityProvider } from "./provider.ts";

export const root = join(import.meta.dirname, "..");
const built = join(root, "../../bin/weir");
const binary = process.env.AUCTION_WEIR ?? (existsSync(built) ? built : "weir");
const parts = ["page", "issuer", "backoffice", "control", "data", "kafka"] as const;
type Part = (typeof parts)[number];

const houseLots = { atlas: ["Star atlas, first edition", 340], camera: ["Rangefinder camera", 180], chair: ["Teak lounge chair", 95] };

async function staticPage(settings: object): Promise<RequestListener> {
  const { outputFiles } = await build({
    entryPoints: ["index.html", "app.tsx", "style.css"].map((name) => join(root, "web", name)),
    loader: { ".html": "copy" },
    define: { SETTINGS: JSON.stringify(settings) },
    bundle: true,
    format: "esm",
    outdir: "/",
    write: false,
  });
  return (request, response) => {
    const path = request.url?.split("?")[0];
    const file = outputFiles.find((f) => f.path === (path === "/" ? "/index.html" : path));
    if (!file) return response.writeHead(404).end();
    response.writeHead(200, { "content-type": "text/" + extname(file.path).slice(1).replace("js", "javascript") }).end(file.contents);
  };
}

export class Stack {
  weir?: ChildProcess;
  private readonly servers: Server[] = [];

  /** The stack uses 6 consecutive ports. */
  constructor(
    private readonly firstPort: number,
    private readonly dataDir: string,
    private readonly log: (line: string) => void,
  ) {}

  private port = (part: Part) => this.firstPort + parts.indexOf(part);
  private address = (part: Part) => `127.0.0.1:${this.port(part)}`;
  url = (part: Part) => `http://${this.address(part)}`;

  async start(observeBackoffice: Parameters<typeof backoffice>[0]): Promise<void> {
    await this.serve("page", await staticPage({ issuer: this.url("issuer"), weir: this.url("data") }));
    await this.serve("issuer", identityProvider(this.url("issuer"), this.url("page")));
    await this.serve("backoffice", backoffice(observeBackoffice));
    await this.startWeir();
    for (const [key, [title, price]] of Object.entries(houseLots)) {
      await this.cli("produce", "lots", key, JSON.stringify({ title, price, minutes: 30 }));
    }
  }

  private async serve(part: Part, listener: RequestListener): Promise<void> {
    const server = createServer(listener).listen(this.port(part), "127.0.0.1");
    this.servers.push(server);
    await once(server, "listening");
  }

  /** Resolves after the job is deployed. */
  startWeir(): Promise<void> {
    const ports = ["--listen", this.address("control"), "--data-plane", this.address("data"), "--kafka", this.address("kafka")];
    const urls = { AUCTION_PAGE: this.url("page"), AUCTION_ISSUER: this.url("issuer"), AUCTION_BACKOFFICE: this.url("backoffice") };
    const weir = spawn(binary, ["dev", join(root, "job"), "--data", this.dataDir, ...ports], { env: { ...process.env, ...urls } });
    this.weir = weir;
    return new Promise((resolve, reject) => {
      weir.on("error", (cause) => reject(new Error(`cannot run ${binary}; run make build, or set AUCTION_WEIR`, { cause })));
      weir.on("close", () => reject(new Error("weir dev exited before it deployed the job")));
      createInterface(weir.stderr).on("line", this.log);
      createInterface(weir.stdout).on("line", (line) => {
        this.log(line);
        if (/^ +(deployed|reloaded|unchanged) /.test(line)) resolve();
        if (/^ +broken /.test(line)) reject(new Error(line));
      });
    });
  }

  async killWeir(signal: NodeJS.Signals): Promise<void> {
    if (this.weir?.pid && this.weir.kill(signal)) await once(this.weir, "exit");
  }

  /** Runs a weir command against this stack, and returns its output. */
  async cli(...args: string[]): Promise<string> {
    return (await promisify(execFile)(binary, ["--server", this.url("control"), ...args])).stdout;
  }

  async stop(): Promise<void> {
    await this.killWeir("SIGTERM");
    for (const server of this.servers) server.close().closeAllConnections();
  }
}
