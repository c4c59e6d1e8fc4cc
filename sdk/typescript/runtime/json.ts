import { rules } from "../src/edition.ts";
import { longNumber } from "../src/exact/decimal.ts";
import { effectJson, stateJson } from "../src/exact/destination.ts";
import { jsonParser, jsonText, readJson, revive } from "../src/exact/read.ts";
import { jsonWriter } from "../src/exact/write.ts";
import { checkMember } from "../src/json.ts";
import { engine } from "./engine.ts";

/** Gives the SDK the engine's fast paths for JSON, and the engine the SDK's rules for everything else. */
export function connectJson(): void {
  jsonParser.parse = engine.parseJson;
  jsonWriter.plain = engine.plainJson;
  Object.assign(engine, { checkMember, stateJson, longNumber, revive });
  engine.effectJson = (value, kind, target) => effectJson(engine, value, kind, target);
  engine.readJson = (bytes, format) => {
    const text = jsonText(bytes, true);
    return rules().exactJson ? readJson(text, format) : undefined;
  };
}
