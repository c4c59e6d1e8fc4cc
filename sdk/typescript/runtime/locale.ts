// Runs before the user's code, if that mentions a locale-sensitive method.
import { localePatches } from "../src/locale.ts";
import { engine } from "./engine.ts";

for (const [owner, name, value] of localePatches(engine.commonPrefix)) {
  Object.defineProperty(owner, name, { value, writable: true, configurable: true });
}
