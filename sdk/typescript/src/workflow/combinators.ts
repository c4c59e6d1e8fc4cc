// Promise.all, allSettled, any and race while a workflow runs.
import { type Combinator, type Combinators, nativeCombinators, nativeOf, Tracked } from "./promise.ts";
import { Race } from "./race.ts";
import type { Run } from "./run.ts";
import { unorderedRace } from "./unordered.ts";

const { all, allSettled, any, race } = nativeCombinators;

/** Returns a result that tells its inputs when it no longer needs them. */
function track(combined: Promise<unknown>, inputs: Tracked<unknown>[], joins: boolean): Promise<unknown> {
  const decide = () => {
    result.reconsider();
    result.close();
    return combined;
  };
  const result = new Tracked(combined.then(decide, decide), inputs);
  result.joins = joins;
  for (const input of inputs) input.feed(result);
  return result;
}

const isTracked = (input: unknown) => input instanceof Tracked;

function join(run: Run, combinator: Combinator, inputs: unknown[]): Promise<unknown> {
  const tracked = inputs.filter(isTracked);
  const natives = tracked.length > 0 ? inputs.map(nativeOf) : inputs;
  const combine = () => combinator.call(Promise, natives);
  const native = run.hooks.joining?.(combine) ?? combine();
  const combined = (combinator === all ? run.lifecycle.wrapAll?.(native, natives) : undefined) ?? native;
  return tracked.length > 0 ? track(combined, tracked, true) : combined;
}

function compete(run: Run, combinator: Combinator, inputs: unknown[]): Promise<unknown> {
  const combined = run.ordered && inputs.length > 0 ? new Race(run, inputs, combinator === any).promise : unorderedRace(run, combinator, inputs);
  return track(combined, inputs.filter(isTracked), false);
}

export function trackingCombinators(current: () => Run | undefined): Combinators {
  const wrap = (combinator: Combinator, combine: typeof join): Combinator => (inputs) => {
    const run = current();
    return run ? combine(run, combinator, [...inputs]) : combinator.call(Promise, inputs);
  };
  return { all: wrap(all, join), allSettled: wrap(allSettled, join), any: wrap(any, compete), race: wrap(race, compete) };
}

/** It runs twice for each event, and Object.assign is several times slower. */
export function install(combinators: Combinators): void {
  const target = Promise as Combinators;
  target.all = combinators.all;
  target.allSettled = combinators.allSettled;
  target.any = combinators.any;
  target.race = combinators.race;
}
