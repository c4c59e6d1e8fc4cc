// Added to the modules that mention structuredClone.
import { keepingDecimals } from "../src/exact/clone.ts";

Object.assign(globalThis, { structuredClone: keepingDecimals(structuredClone) });
