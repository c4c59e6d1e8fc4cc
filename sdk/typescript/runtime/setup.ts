// Runs before the user's code.
import { TerminalError } from "../src/http.ts";
import { InvalidMessageError } from "../src/registry.ts";
import { console } from "./console.ts";
import { crypto } from "./crypto.ts";
import { TextDecoder, TextEncoder } from "./encoding.ts";
import { engine } from "./engine.ts";
import { inspect } from "./inspect.ts";
import { installStackMapping } from "./stack.ts";

Object.assign(globalThis, { self: globalThis, console, crypto, TextDecoder, TextEncoder });
installStackMapping();

// Failure codes of the ABI.
const codeError = 1;
const codeValue = 3;
const codeTerminal = 100; // for status 400

// These globals stay undefined so that libraries can detect their absence.
const hints = new Map([
  ["setTimeout is not defined", "use ctx.sendAfter"],
  ["setInterval is not defined", "use ctx.sendAfter"],
  ["fetch is not defined", "functions have no network access, so call HTTP services with weir.service (see weir help services)"],
  ["Buffer is not defined", "use Uint8Array, TextEncoder and TextDecoder"],
  ["process is not defined", "functions do not run in Node.js and have no environment variables"],
]);

engine.explain = (error) => {
  if (error instanceof TerminalError) return { code: codeTerminal + error.status - 400, text: error.message };
  if (error instanceof ReferenceError && hints.has(error.message)) error.message += `; ${hints.get(error.message)}`;
  return { code: error instanceof InvalidMessageError ? codeValue : codeError, text: inspect(error) };
};
