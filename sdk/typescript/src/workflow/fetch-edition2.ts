// Edition 2 takes a fetch that equals a failed one for its retry, which gets the same Idempotency-Key.
import type { Details } from "../host.ts";
import type { Run } from "./run.ts";

/** For each run, the first step of each request that has not succeeded since. */
const unsuccessful = /* @__PURE__ */ new WeakMap<Run, Map<string, number>>();

/** Adds the header `:repeats` to a retry. Call the result with the fetch's step if it fails. */
export function markRetry(run: Run, details: Details, identity: () => string): (step: number) => void {
  const failed = unsuccessful.get(run) ?? new Map<string, number>();
  unsuccessful.set(run, failed);
  const first = failed.size > 0 ? failed.get(identity()) : undefined;
  if (first) {
    failed.delete(identity()); // two requests in flight must not share a key
    details.push(":repeats", String(first));
  }
  return (step) => failed.set(identity(), first ?? step);
}
