import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** Runs test/app with `weir dev`. WEIR_BIN names the binary. */
export class DevServer {
  readonly #root = mkdtempSync(join(tmpdir(), "weir-client-"));
  readonly #dir = join(this.#root, "app");
  #process?: ChildProcess;

  private constructor(readonly addresses: string[]) {
    cpSync(join(import.meta.dirname, "app"), this.#dir, { recursive: true });
    this.edit("127.0.0.1:8088", `${addresses[0]}`); // the issuer, which test tokens do not need
  }

  static async create(): Promise<DevServer> {
    const listeners = [0, 1, 2].map(() => createServer().listen(0, "127.0.0.1"));
    await Promise.all(listeners.map((l) => once(l, "listening")));
    const addresses = listeners.map((l) => `127.0.0.1:${(l.address() as AddressInfo).port}`);
    await Promise.all(listeners.map((l) => once(l.close(), "close")));
    return new DevServer(addresses);
  }

  get url(): string {
    return `http://${this.addresses[1]}`;
  }

  /** Resolves after the job is deployed. */
  start(): Promise<void> {
    const flags = ["listen", "data-plane", "kafka"].map((flag, i) => `--${flag}=${this.addresses[i]}`);
    const child = spawn(process.env.WEIR_BIN ?? join(import.meta.dirname, "../../../bin/weir"), ["dev", ...flags], { cwd: this.#dir });
    this.#process = child;
    let output = "";
    return new Promise((resolve, reject) => {
      const read = (chunk: Buffer) => {
        output += chunk.toString();
        if (/job app\b/.test(output)) resolve();
        if (/error/.test(output)) reject(new Error(output));
      };
      child.stdout.on("data", read);
      child.stderr.on("data", read);
      child.on("error", reject).on("exit", () => reject(new Error(output)));
    });
  }

  async kill(): Promise<void> {
    if (this.#process?.kill("SIGKILL")) await once(this.#process, "exit");
  }

  async remove(): Promise<void> {
    await this.kill();
    rmSync(this.#root, { recursive: true });
  }

  /** Changes module.yaml, which deploys the job again. */
  edit(from: string, to: string): void {
    const file = join(this.#dir, "module.yaml");
    writeFileSync(file, readFileSync(file, "utf8").replace(from, to));
  }

  async token(subject: string, millis = 600_000): Promise<string> {
    const response = await fetch(`http://${this.addresses[0]}/v1/jobs/app/test-tokens`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ subject, expires: new Date(Date.now() + millis) }),
    });
    if (!response.ok) throw new Error(await response.text());
    return ((await response.json()) as { token: string }).token;
  }
}
