// Reads IANA zone names from standard input, and prints the English names that Node.js gives them
// over time, in the form of internal/guest/stdhost/zone.go.
import { readFileSync } from "node:fs";
import { nodeZones } from "../src/testing/primitives.ts";

// ICU also accepts these abbreviations, which it inherited from Java.
const legacy = "ACT AET AGT ART AST BET BST CAT CNT CST CTT EAT ECT IET IST JST MIT NET NST PLT PNT PRT PST SST VST";
const earliest = -8.64e12;
const first = Date.UTC(1840, 0) / 1000;
const last = Date.UTC(2038, 0) / 1000;
const day = 86_400;

function history(id: string) {
  const at = (since: number) => {
    const { offset, short, long } = nodeZones(id, since) ?? { offset: 0, short: "", long: "" };
    return { since, offset, short, long };
  };
  type Name = ReturnType<typeof at>;
  const same = (a: Name, b: Name) => a.offset === b.offset && a.short === b.short && a.long === b.long;
  const names = [at(earliest)];
  function findChanges(from: Name, to: Name): void {
    if (same(from, to)) return;
    if (to.since - from.since > 1) {
      const middle = at(Math.floor((from.since + to.since) / 2));
      findChanges(from, middle);
      findChanges(middle, to);
    } else if (!same(to, names.findLast(({ offset }) => offset === to.offset) ?? { ...to, short: "", long: "" })) {
      names.push(to);
    }
  }
  for (let from = at(first), to; from.since < last; from = to) {
    findChanges(from, (to = at(from.since + (from.since < 0 ? 120 : 20) * day)));
  }
  return names;
}

const aliases = new Map<string, string[]>();
for (const name of `${readFileSync(0, "utf8")} ${legacy}`.trim().split(/\s+/)) {
  const id = nodeZones(name, 0)?.id ?? name;
  if (name !== "Factory") aliases.set(id, [...(aliases.get(id) ?? []), name]);
}
console.log(JSON.stringify(Array.from(aliases, ([id, aliases]) => ({ id, aliases, names: history(id) }))));
