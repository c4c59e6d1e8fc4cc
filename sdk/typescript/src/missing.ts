// Advice for errors that come from an API which the sandbox lacks. Such APIs stay undefined, so
// that libraries can detect their absence.

const hints = new Map([
  ["setTimeout", "use ctx.sendAfter"],
  ["setInterval", "use ctx.sendAfter"],
  ["fetch", "functions have no network access, so call HTTP services with weir.service (see weir help services)"],
  ["Buffer", "use Uint8Array, TextEncoder and TextDecoder"],
  ["process", "functions do not run in Node.js and have no environment variables"],
  ["Intl", "functions have no locale or time zone data, so use Date's UTC methods or a package that does not need Intl"],
]);

const generalHint = "weir help typescript lists the APIs that functions have";
const subtleHint = "functions have no crypto.subtle, so use a package in pure JavaScript, such as @noble/hashes";
const subtleMethod = /'(digest|sign|verify|(en|de)crypt|deriveBits|(import|export|generate|derive|wrap|unwrap)Key)'/;

let subtleWasRead = false;

/** The getter of crypto.subtle. */
export function readSubtle(): undefined {
  subtleWasRead = true;
}

/** Adds advice to the message of an error that a missing API has caused. */
export function explainMissing(error: unknown): void {
  if (error instanceof ReferenceError) {
    const name = /^(\w+) is not defined$/.exec(error.message)?.[1];
    if (name) error.message += `; ${name === "CryptoKey" ? subtleHint : (hints.get(name) ?? generalHint)}`;
  } else if (error instanceof TypeError && subtleWasRead) {
    if (error.message.includes("of undefined") && subtleMethod.test(error.message)) error.message += `; ${subtleHint}`;
  }
}
