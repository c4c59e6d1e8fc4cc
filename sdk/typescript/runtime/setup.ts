// Runs before the user's code.
import { StateMismatch } from "../src/check.ts";
import { observer } from "../src/edition.ts";
import { explainBigInt } from "../src/exact/decimal.ts";
import { TerminalError } from "../src/http.ts";
import { explainMissing, refuseMatchProperties } from "../src/missing.ts";
import { InvalidMessageError } from "../src/registry.ts";
import { console } from "./console.ts";
import { crypto } from "./crypto.ts";
import { TextDecoder, TextEncoder } from "./encoding.ts";
import { engine } from "./engine.ts";
import { inspect } from "./inspect.ts";
import { connectJson } from "./json.ts";
import { installStackMapping } from "./stack.ts";

Object.assign(globalThis, { self: globalThis, console, crypto, TextDecoder, TextEncoder });
installStackMapping();
connectJson();
observer.changed = ({ exactJson, matchesNode }) => {
  engine.setExactJson(exactJson);
  engine.setMatchesNode(matchesNode);
};
refuseMatchProperties();

// Failure codes of the ABI.
const codeError = 1;
const codeValue = 3;
const codeTerminal = 100; // for status 400

engine.explain = (error) => {
  if (error instanceof TerminalError) return { code: codeTerminal + error.status - 400, text: error.message };
  if (error instanceof StateMismatch) return { code: codeError, text: error.message };
  explainMissing(error);
  explainBigInt(error);
  return { code: error instanceof InvalidMessageError ? codeValue : codeError, text: inspect(error) };
};
