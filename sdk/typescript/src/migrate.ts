// Migrations of value states, with the stored form of the Go SDK's weir.Migrate.
import type { Context } from "./context.ts";
import { Kind } from "./host.ts";
import { type State, ValueState } from "./state.ts";

interface Migration {
  from: State & { has(ctx: Context): boolean };
  to: Migration["from"];
  run(ctx: Context): void;
}

/** By the state that receives the values. */
const migrations = new Map<State, Migration>();

/**
 * Declares a value that earlier versions stored under another name or type, and returns `to`:
 *
 *     const total = weir.migrate(weir.value("total", weir.int), weir.value("total", weir.string), parseEuros);
 *
 * A key's value is converted before its next invocation, or by `weir state migrate`. If convert
 * throws, the invocation fails and the old value is kept.
 *
 * After a rollback, a key can have both forms. Its invocations then use the new one and log a
 * warning. The old one is kept, unless a handler clears the state.
 */
export function migrate<New, Old>(to: ValueState<New>, from: ValueState<Old>, convert: (old: Old) => New): ValueState<New> {
  if (!(to instanceof ValueState && from instanceof ValueState) || typeof convert !== "function") {
    throw new TypeError("weir.migrate needs two states from weir.value and a function; maps and lists cannot be migrated");
  }
  if (to.name === from.name && to.type === from.type) {
    throw new TypeError(`both states "${to.name}" have the type ${to.type}; give the new one another name, such as "${to.name}-v2"`);
  }
  if (migrations.has(to) || [...migrations.values()].some((m) => m.from === from) || sourcesOf([from]).includes(to)) {
    throw new TypeError(`cannot migrate state "${from.name}" to "${to.name}": migrations must form a chain, without forks or cycles`);
  }
  if (to.name.split(":")[0] === from.name) Object.assign(from, { name: `${from.name}:${from.type}` });
  migrations.set(to, {
    from,
    to,
    run(ctx) {
      try {
        to.set(ctx, convert(from.get(ctx) as Old));
      } catch (error) {
        throw from.error(error, "migration of state");
      }
      clearForm(ctx, from);
    },
  });
  // An old form that was kept must not bring the cleared state back.
  to.clear = (ctx) => {
    clearForm(ctx, to);
    for (const step of chainOf(to)) if (step.from.has(ctx)) clearForm(ctx, step.from);
  };
  return to;
}

const clearForm = (ctx: Context, form: State) => ValueState.prototype.clear.call(form, ctx);

/** Returns the migrations that lead to a state, oldest first. */
function chainOf(state: State): Migration[] {
  const last = migrations.get(state);
  return last ? [...chainOf(last.from), last] : [];
}

const stepsOf = (states: readonly State[]) => [...new Set(states.flatMap(chainOf))];

/** Returns the states whose values migrate to the given ones. */
export const sourcesOf = (states: readonly State[]) => stepsOf(states).map(({ from }) => from);

function warnOfBoth(old: State, later: State): void {
  console.warn(
    `state "${old.name}" is not migrated, because "${later.name}" ` +
      "has a value too; both are kept unless the function deletes the state; see weir help state-migration",
  );
}

/** Makes a function migrate its states before each message. */
export function migrating<R>(ctx: Context, states: readonly State[], next: (typed: boolean) => R): (typed: boolean) => R | void {
  const steps = stepsOf(states);
  if (steps.length === 0) return next;
  return (typed) => {
    for (const step of steps) {
      if (!step.from.has(ctx)) continue;
      const later = steps.find(({ to }) => to.has(ctx) && chainOf(to).includes(step));
      if (later) warnOfBoth(step.from, later.to);
      else step.run(ctx);
    }
    ctx.host.migrated?.();
    if (ctx.host.kind() !== Kind.migrate) return next(typed);
  };
}
