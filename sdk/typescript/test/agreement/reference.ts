// Prints each expression with its result in the harness, for the edition in the argument.
import * as weir from "@weir/sdk";
import { Harness } from "@weir/sdk/testing";
import { asNode, everyEdition, unlikeNode } from "./cases.ts";
import "./evaluate.ts";

const edition = Number(process.argv[2]) as 2 | 3;
weir.edition(edition);
const h = new Harness({ now: 1_700_000_000_000 });
const results = [];
for (const call of edition < 3 ? everyEdition : [...everyEdition, ...asNode, ...unlikeNode]) {
  results.push({ call, want: (await h.invoke("test/evaluate", "k", call))?.text() });
}
console.log(JSON.stringify(results));
