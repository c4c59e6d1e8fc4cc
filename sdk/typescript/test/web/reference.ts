// Prints each call with its result in plain Node.js.
import { calls } from "./calls.ts";
import { run } from "./main.ts";

process.env.TZ = "UTC";
const results = [];
for (const call of calls) results.push({ call: JSON.stringify(call), want: await run(call) });
console.log(JSON.stringify(results));
