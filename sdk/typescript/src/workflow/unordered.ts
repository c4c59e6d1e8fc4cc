// The races of runs that started without arrival times. Their journals depend on the order of these microtasks.
import { type Combinator, ignore, nativeOf, Tracked } from "./promise.ts";
import type { Run } from "./run.ts";

/** Runs a native race, in which the sleep or signal that was delivered first comes first. */
export function unorderedRace(run: Run, combinator: Combinator, inputs: unknown[]): Promise<unknown> {
  const arrived = inputs.filter((input): input is Tracked<unknown> => input instanceof Tracked && !!input.source?.arrival);
  const [first] = arrived.sort((a, b) => a.source!.arrival - b.source!.arrival);
  first?.native.catch(ignore); // the race may start later
  const natives = (first ? [first, ...inputs.filter((input) => input !== first)] : inputs).map(nativeOf);
  const combine = () => combinator.call(Promise, natives);
  const race = first?.source!.held ? run.expedite(first.source).then(combine) : combine();
  for (const input of inputs) {
    if (!(input instanceof Promise) || (input instanceof Tracked && input === input.source?.tracked)) continue;
    const native = nativeOf(input) as Promise<unknown>;
    const contender = run.losers.enter(native, race);
    const settled = (result: unknown) => {
      contender.won ||= contender.races.has(race);
      run.losers.settled(contender, run.hooks.arrivalOf(native), result);
    };
    const decided = () => contender.races.delete(race);
    native.then(settled, settled);
    race.then(decided, decided);
  }
  return race;
}
