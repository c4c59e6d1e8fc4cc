// Starts bin/weir for the type generator and the tests.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { env } from "node:process";

export const binary = resolve(import.meta.dirname, "../../../../bin/weir");
export const anyPort = "127.0.0.1:0";

/** The environment without the developer's own Weir settings. */
export const cleanEnv = Object.fromEntries(Object.entries(env).filter(([name]) => !name.startsWith("WEIR_")));

export class Server {
  output = "";

  /** @param {string} cwd @param {string[]} args @param {Record<string, string>} [settings] */
  constructor(cwd, args, settings) {
    this.process = spawn(binary, args, { cwd, env: { ...cleanEnv, ...settings } });
    this.closed = once(this.process, "close");
    this.streams = [this.process.stdout, this.process.stderr];
    for (const stream of this.streams) stream.on("data", (chunk) => (this.output += chunk));
  }

  /** Starts `weir dev` on free ports, with nothing to deploy. @param {string} cwd */
  static dev(cwd, listen = anyPort) {
    writeFileSync(`${cwd}/module.yaml`, "");
    return new Server(cwd, ["dev", "--listen", listen, "--data-plane", anyPort, "--kafka", anyPort]);
  }

  /**
   * Waits until the output matches, and returns the first group.
   * @param {RegExp} pattern
   * @returns {Promise<string>}
   */
  printed(pattern) {
    return new Promise((resolve, reject) => {
      const check = () => {
        const match = pattern.exec(this.output);
        if (match) resolve(match[1] ?? "");
      };
      for (const stream of this.streams) stream.on("data", check);
      check();
      this.closed.then(() => reject(new Error(`weir exited without printing ${pattern}:\n${this.output}`)), reject);
    });
  }

  async kill() {
    this.process.kill("SIGKILL");
    await this.closed;
  }
}
