// Up to edition 2, a run asks the host to take a signal back from the loser of a race, if it seems unused.
// Stored journals depend on that. In later editions, a signal that code has seen stays delivered.
import type { Taken } from "./losers.ts";
import { Flag, Kind, packHead } from "./protocol.ts";
import type { Run } from "./run.ts";
import type { Step } from "./step.ts";

/** Reports whether it has asked for the signal. `next` is the new wait for it, and `raced` whether that is in a race. */
export function reclaim(run: Run, { wait, inert, use }: Taken, next: Step | undefined, raced: boolean): boolean {
  // After a stored signal, the next wait wants another, unless it repeats the helper that lost.
  const wanted = !use || run.finished || raced;
  if (!inert || (!wanted && use !== "returned")) return false;
  // The loser may have stored the signal as well. A wait that nothing awaits yet can still enter a race.
  const ambiguous = !wanted && (!next || next.demanded());
  run.write(packHead(Kind.Reclaim, ambiguous ? Flag.Failed : 0), wait.number, wait.name);
  return true;
}
