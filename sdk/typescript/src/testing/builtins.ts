// Date and Math in the harness. Where ECMAScript leaves a result open, they run the engine's own code.
import { Buffer } from "node:buffer";
import { matchesNode } from "../edition.ts";
import { applyPatches, type Patch } from "../locale.ts";
import { definitions } from "../registry.ts";
import { engineParts } from "./engine-parts.ts";

type Numeric = (...values: number[]) => number;
type Exports = Record<"_initialize" | "newText" | "parseDate" | "power" | "hypot", Numeric> & { memory: { buffer: ArrayBuffer } };
declare const WebAssembly: { Module: new (code: Uint8Array) => object; Instance: new (module: object) => { exports: Exports } };

const parts = new WebAssembly.Instance(new WebAssembly.Module(Buffer.from(engineParts, "base64")));
const { memory, _initialize, newText, parseDate, power, hypot, ...math } = parts.exports;
_initialize();

export const mathPatches = Object.entries<Numeric>({
  ...math,
  pow: power,
  hypot: (...values) => values.reduce((sum, value) => hypot(sum, value), 0),
}).map(([name, method]): Patch => [Math, name, method]);

function parse(value: string): number {
  const text = `${value}`;
  const at = newText(text.length);
  Buffer.from(memory.buffer).write(text, at, "utf16le");
  return parseDate(+matchesNode());
}

const NodeDate = Date;
const dates = { now: NodeDate.now, parse: NodeDate.parse };
const isText = (value: unknown) => typeof value === "string" || value instanceof String || Array.isArray(value);

const SandboxDate = new Proxy(NodeDate, {
  apply: () => new NodeDate(dates.now()).toString(),
  construct(_, args: [string?], target) {
    const values = args.length === 0 ? [dates.now()] : args.length === 1 && isText(args[0]) ? [dates.parse(args[0])] : args;
    return Reflect.construct(NodeDate, values, target) as Date;
  },
});

const hooks: Patch[] = [
  [globalThis, "Date", SandboxDate],
  [NodeDate.prototype, "constructor", SandboxDate],
  [NodeDate, "now", () => dates.now()],
  [NodeDate, "parse", (text: string) => dates.parse(text)],
];

// Libraries keep the Date that they find on import, and compare constructors with it. So it changes
// once, before the program loads. Outside handlers, it behaves like that of Node.js.
if (definitions.size === 0) applyPatches(hooks);

/** Makes Date show the time of a message or a workflow. */
export const clockPatches = (now: () => number): Patch[] => [...hooks, [dates, "now", now]];

function textPatch(name: "toString" | "toTimeString"): Patch {
  const write = Reflect.get(NodeDate.prototype, name);
  function method(this: Date) {
    return write.call(this).replace(/ \(.*/, matchesNode() ? " (Coordinated Universal Time)" : "");
  }
  return [NodeDate.prototype, name, method];
}

export const datePatches: Patch[] = [[dates, "parse", parse], textPatch("toString"), textPatch("toTimeString")];
