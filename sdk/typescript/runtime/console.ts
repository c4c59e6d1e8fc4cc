import { Format } from "../src/host.ts";
import { running } from "../src/registry.ts";
import { engine } from "./engine.ts";
import { inspect } from "./inspect.ts";

function format(args: unknown[]): string {
  if (typeof args[0] === "string" && args.length > 1) {
    args[0] = args[0].replace(/%[sdifjoOc%]/g, (verb) => {
      if (verb === "%%") return "%";
      if (args.length === 1) return verb;
      const [value] = args.splice(1, 1);
      if (verb === "%i") return String(parseInt(inspect(value)));
      return verb === "%c" ? "" : verb === "%j" ? JSON.stringify(value) : inspect(value);
    });
  }
  return args.map((value) => inspect(value)).join(" ");
}

/** Returns the prefix that gives a line its function, key and source; see docs/abi.md. */
function context(): string {
  if (!running) return "";
  let key = "";
  for (const byte of (engine.key(Format.Bytes) as Uint8Array).subarray(0, 256)) key += byte.toString(16).padStart(2, "0");
  const source = /\((.+:\d+)\)/.exec(new Error().stack ?? "")?.[1] ?? "";
  return `\x1e${running} ${key} ${source}\x1e`;
}

let muted = false;

/** Discards log lines while a workflow is replayed. */
export function mute(on: boolean): void {
  muted = on;
}

function logger(level: number) {
  return (...args: unknown[]) => (muted ? undefined : engine.log(level, context() + format(args)));
}

// The levels are those of the ABI.
const debug = logger(-4);
const info = logger(0);
const warn = logger(4);
const error = logger(8);

export const console = {
  debug,
  info,
  warn,
  error,
  log: info,
  dir: info,
  table: info,
  trace: (...args: unknown[]) => info(`${format(args)}\n${new Error().stack}`),
  assert(condition: unknown, ...args: unknown[]) {
    if (!condition) error(`Assertion failed: ${format(args)}`);
  },
};
