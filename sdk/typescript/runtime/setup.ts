// Runs before the user's code.
import { StateMismatch } from "../src/check.ts";
import { TerminalError } from "../src/http.ts";
import { checkMember } from "../src/json.ts";
import { explainMissing } from "../src/missing.ts";
import { jsonParser } from "../src/numbers.ts";
import { InvalidMessageError } from "../src/registry.ts";
import { console } from "./console.ts";
import { crypto } from "./crypto.ts";
import { TextDecoder, TextEncoder } from "./encoding.ts";
import { engine } from "./engine.ts";
import { inspect } from "./inspect.ts";
import { installStackMapping } from "./stack.ts";

Object.assign(globalThis, { self: globalThis, console, crypto, TextDecoder, TextEncoder });
installStackMapping();
jsonParser.parse = engine.parseJson;

// Failure codes of the ABI.
const codeError = 1;
const codeValue = 3;
const codeTerminal = 100; // for status 400

engine.checkMember = checkMember;
engine.explain = (error) => {
  if (error instanceof TerminalError) return { code: codeTerminal + error.status - 400, text: error.message };
  if (error instanceof StateMismatch) return { code: codeError, text: error.message };
  explainMissing(error);
  return { code: error instanceof InvalidMessageError ? codeValue : codeError, text: inspect(error) };
};
