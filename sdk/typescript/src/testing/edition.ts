// Makes tests run in the edition of their module.
import { existsSync, readFileSync } from "node:fs";
import { isDeclared, rules } from "../edition.ts";

/** Fixes the edition, as the start of a module does. It throws if the test has not imported the declaration in ./main.ts. */
export function startEdition(): void {
  if (!isDeclared() && existsSync("main.ts") && /^(\w+\.)?edition\([2-9]\)/m.test(readFileSync("main.ts", "utf8"))) {
    throw new Error("main.ts declares an edition, but this test would run in edition 1; import main.ts in the test");
  }
  rules();
}
