// Gives a handler the APIs of the sandbox instead of those of Node.js. The globals are swapped only
// while the handler or one of its continuations runs, so the test around it keeps all of Node.js.
import { createHook, executionAsyncResource } from "node:async_hooks";
import process from "node:process";
import { rules } from "../edition.ts";
import { keepingDecimals } from "../exact/clone.ts";
import { explainBigInt } from "../exact/decimal.ts";
import { classOf } from "../json.ts";
import { formatPatches, type Patch, textPatches } from "../locale.ts";
import { explainMissing, refuseMatchProperties } from "../missing.ts";
import { createFormatters, createIntl } from "../web/intl.ts";
import { createSubtle } from "../web/subtle.ts";
import { clockPatches, datePatches, mathPatches } from "./builtins.ts";
import { consoleMethods, sandboxGlobals } from "./globals.ts";
import { nodeCryptography, nodeZones } from "./primitives.ts";
import { checkConnections, noConnections, webPatches } from "./web.ts";

const node = { console, crypto, performance, TextDecoder };

// Other enumerable globals come from the program or its test framework.
const enumerableBuiltIn = /^(global|fetch|navigator|(local|session)Storage|(set|clear)(Timeout|Interval|Immediate))$/;

function nodeGlobals(): string[] {
  const assigned = Object.keys(globalThis).filter((name) => !enumerableBuiltIn.test(name));
  const kept = new Set([...sandboxGlobals, ...assigned, "process"]);
  return Object.getOwnPropertyNames(globalThis).filter((name) => !kept.has(name) && !name.startsWith("_"));
}

/**
 * Returns an object with only the given members, because a build replaces process.env.NODE_ENV. Packages
 * get the others too: Node.js loads their Node.js builds, which a module does not contain.
 */
function partOfProcess(real: object, members: Record<PropertyKey, unknown>): object {
  return new Proxy(members, {
    get(_, name): unknown {
      if (name in members || name === Symbol.toStringTag) return members[name];
      const error = new ReferenceError("process is not defined");
      if (outside(() => error.stack?.split("\n")[2]?.includes("node_modules"))) return Reflect.get(real, name);
      throw error;
    },
  });
}

class Utf8Decoder extends node.TextDecoder {
  constructor(...args: ConstructorParameters<typeof TextDecoder>) {
    super(...args);
    if (this.encoding !== "utf-8") throw new RangeError(`encoding "${args[0]}" is not supported; only UTF-8 is`);
  }
}

function logger(name: (typeof consoleMethods)[number]) {
  return (...args: unknown[]) => outside(() => void Reflect.apply(Reflect.get(node.console, name), node.console, args));
}

const subtle = createSubtle(nodeCryptography);

const replacements = {
  self: globalThis,
  process: partOfProcess(process, { env: partOfProcess(process.env, { NODE_ENV: "production" }) }),
  console: Object.fromEntries(consoleMethods.map((name) => [name, logger(name)])),
  performance: { now: () => node.performance.now(), timeOrigin: node.performance.timeOrigin },
  Intl: createIntl(nodeZones),
  CryptoKey: { [Symbol.hasInstance]: (value: unknown) => classOf(value) === "CryptoKey" },
  TextDecoder: Utf8Decoder,
  structuredClone: keepingDecimals(structuredClone),
  crypto: {
    getRandomValues: (array: Uint8Array<ArrayBuffer>) => node.crypto.getRandomValues(array),
    randomUUID: () => node.crypto.randomUUID(),
    subtle,
  },
};

/** Disables the methods of an object that top-level code may have kept. */
function disable(prototype: object, api: string): Patch[] {
  const fail = () => {
    throw new TypeError(`functions have no ${api}; weir help typescript-runtime lists the APIs that they have`);
  };
  return Object.getOwnPropertyNames(prototype).flatMap((name): Patch[] => (name === "constructor" ? [] : [[prototype, name, fail]]));
}

const remove = (owner: object, names: string[]) => names.map((name): Patch => [owner, name, undefined]);
const formatters = [Intl.PluralRules, Intl.RelativeTimeFormat, Intl.Segmenter];

function commonPrefix(a: string, b: string): number {
  let n = 0;
  while (n < a.length && a[n] === b[n]) n++;
  return n;
}

const commonPatches: Patch[] = [
  ...remove(globalThis, nodeGlobals()),
  ...remove(URL, ["createObjectURL", "revokeObjectURL"]),
  ...remove(RegExp, Object.getOwnPropertyNames(RegExp).filter((name) => /^(\$|input|last)|Context$/.test(name))),
  ...Object.entries(replacements).map(([name, value]): Patch => [globalThis, name, value]),
  ...Object.entries(subtle).map(([name, method]): Patch => [node.crypto.subtle, name, method]),
  ...formatters.flatMap((formatter) => disable(formatter.prototype as object, `Intl.${formatter.name}`)),
  ...formatPatches(createFormatters(nodeZones)),
  ...textPatches(commonPrefix),
  ...datePatches,
];

/** The time of the running handler's message. A workflow sets its own clock. */
let time = 0;
const edition3Patches = [...mathPatches, ...clockPatches(() => time)];

/** What enter has replaced, while a handler runs. */
let saved: { patches: Patch[]; properties: (PropertyDescriptor | undefined)[]; zone: string | undefined } | undefined;

const systemZoneIsUtc = process.env.TZ === undefined && new Intl.DateTimeFormat().resolvedOptions().timeZone === "UTC";

function define(owner: object, name: string, property: PropertyDescriptor | undefined): void {
  if (property) Reflect.defineProperty(owner, name, property);
  else Reflect.deleteProperty(owner, name);
}

function setZone(zone: string | undefined): void {
  if (zone === process.env.TZ) return;
  if (zone === undefined) delete process.env.TZ;
  else process.env.TZ = zone;
}

function enter(): void {
  if (saved) return;
  const patches = commonPatches.concat(rules().hasFetch ? [...webPatches, ...noConnections] : [], rules().matchesNode ? edition3Patches : []);
  saved = { patches, properties: patches.map(([owner, name]) => Object.getOwnPropertyDescriptor(owner, name)), zone: process.env.TZ };
  if (saved.zone !== undefined || !systemZoneIsUtc) setZone("UTC");
  for (const [owner, name, value] of patches) define(owner, name, value ? { value, writable: true, configurable: true } : undefined);
  refuseMatchProperties(); // leave restores them, because commonPatches lists them
}

function leave(): void {
  if (!saved) return;
  const { patches, properties, zone } = saved;
  saved = undefined;
  patches.forEach(([owner, name], i) => define(owner, name, properties[i]));
  setZone(zone);
}

function outside<T>(action: () => T): T {
  if (!saved) return action();
  const { patches } = saved;
  const current = patches.map(([owner, name]) => Object.getOwnPropertyDescriptor(owner, name)); // with a workflow's changes
  leave();
  try {
    return action();
  } finally {
    enter();
    patches.forEach(([owner, name], i) => define(owner, name, current[i]));
  }
}

/** The continuations of handlers, each with the time of its message. */
const continuations = new WeakMap<object, number>();

let held = false;

/** Like inSandbox, without a swap for each continuation. The action must only wait for microtasks and ticks. */
export async function holdSandbox<T>(action: () => Promise<T>): Promise<T> {
  held = true;
  enter();
  try {
    return await action();
  } catch (error) {
    explainMissing(error);
    explainBigInt(error);
    throw error;
  } finally {
    leave();
    held = false;
    checkConnections();
  }
}

const hook = createHook({
  init(_id, type, _trigger, resource) {
    if (saved && !held && (type === "PROMISE" || type === "Microtask")) continuations.set(resource, time);
  },
  before() {
    if (!continuations.has(executionAsyncResource())) return;
    time = continuations.get(executionAsyncResource())!;
    enter();
  },
  after() {
    if (continuations.has(executionAsyncResource())) leave();
  },
});

/** Runs a handler with the APIs of the sandbox. */
export async function inSandbox(handler: () => void | Promise<void>, now = Date.now()): Promise<void> {
  hook.enable();
  time = now;
  try {
    let result;
    enter();
    try {
      result = handler();
    } finally {
      leave();
    }
    await Promise.resolve(result).finally(checkConnections);
  } catch (error) {
    if (error instanceof Error) {
      const { message, stack } = error;
      explainMissing(error);
      explainBigInt(error);
      if (error.message !== message) error.stack = stack?.replace(message, () => error.message);
    }
    throw error;
  }
}
