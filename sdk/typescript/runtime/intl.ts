// Runs before the user's code, if that mentions Intl or formats with a locale.
import { applyPatches, formatPatches } from "../src/locale.ts";
import { createFormatters, createIntl } from "../src/web/intl.ts";
import "./locale.ts";
import { zones } from "./primitives.ts";

applyPatches([[globalThis, "Intl", createIntl(zones)], ...formatPatches(createFormatters(zones))]);
