// Advice for errors that come from an API which the sandbox lacks. Such APIs stay undefined, so
// that libraries can detect their absence.
import { matchesNode } from "./edition.ts";

const hints = new Map([
  ["setTimeout", "use ctx.sendAfter, or wf.sleep in a workflow"],
  ["setInterval", "use ctx.sendAfter, or wf.sleep in a workflow"],
  ["fetch", "functions have no network access, so call HTTP services with weir.service, or fetch in a workflow of edition 2 (see weir help fetch)"],
  ["Buffer", "use Uint8Array, TextEncoder and TextDecoder"],
  ["process", "functions do not run in Node.js and have no environment variables"],
]);

const generalHint = "weir help typescript-runtime lists the APIs that functions have in each edition";

let lastMissing: string | undefined;

/** Defines a member as undefined, and notes when it is read. A polyfill can replace it. */
export function defineMissing(owner: object, ownerName: string, name: string, get = (): void => void (lastMissing = `${ownerName}.${name}`)): void {
  Object.defineProperty(owner, name, {
    configurable: true,
    get,
    set: (value: unknown) => void Object.defineProperty(owner, name, { value, writable: true }),
  });
}

/** Makes RegExp.$1 and its relatives throw in edition 3, because code reads them without checking that they exist. */
export function refuseMatchProperties(): void {
  for (const name of "$1 $2 $3 $4 $5 $6 $7 $8 $9 $_ $& $+ $` $' input lastMatch lastParen leftContext rightContext".split(" ")) {
    defineMissing(RegExp, "RegExp", name, () => {
      if (matchesNode()) throw new TypeError(`functions have no RegExp.${name}; use the result of exec or match`);
    });
  }
}

/** Adds advice to the message of an error that a missing API has caused. */
export function explainMissing(error: unknown): void {
  if (error instanceof ReferenceError) {
    const name = /^(\w+) is not defined$/.exec(error.message)?.[1];
    if (name) error.message += `; ${hints.get(name) ?? generalHint}`;
  } else if (error instanceof TypeError && lastMissing && /not a (function|constructor)/.test(error.message)) {
    error.message += `; the cause may be that functions have no ${lastMissing}`;
  }
  lastMissing = undefined;
}
