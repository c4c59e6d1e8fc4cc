// Runs before the user's code, if that mentions a locale-sensitive method.
import { applyPatches, textPatches } from "../src/locale.ts";
import { engine } from "./engine.ts";

applyPatches(textPatches(engine.commonPrefix));
