// Checks stored state against this version's codecs, when a deployment asks for it.
import { textOf } from "./codec.ts";
import type { Context } from "./context.ts";
import { rules } from "./edition.ts";
import { Format, isJson } from "./host.ts";
import { pathOf } from "./json.ts";
import { migrating } from "./migrate.ts";
import type { State } from "./state.ts";

/** The failure of a check. Its message is shown without a stack. */
export class StateMismatch extends Error {}

const isObject = (value: unknown): value is Record<string, unknown> => typeof value === "object" && value !== null;

/** Returns the keys that lead to the first member which only before has. */
function findLost(before: unknown, after: unknown): (string | number)[] | undefined {
  if (!isObject(before) || !isObject(after) || "$weir" in before !== "$weir" in after) return undefined;
  for (const [key, value] of Object.entries(before)) {
    const rest = Object.hasOwn(after, key) ? findLost(value, after[key]) : [];
    if (rest) return [Array.isArray(before) ? Number(key) : key, ...rest];
  }
  return undefined;
}

function check(state: State, read: (format: Format) => unknown): void {
  const { format, load, store } = state.stored;
  try {
    const stored = read(format);
    if (isJson(format) && !rules().exactJson && !("encode" in state.stored) && JSON.stringify(stored ?? null).includes('{"$weir":')) {
      throw new Error("weir.richJson wrote the value, or edition 2 did, so weir.json would return its encoded form");
    }
    if (stored === undefined || !load) return;
    const value = load(stored);
    const lost = isJson(format) && store && findLost(JSON.parse(read(Format.String) as string), JSON.parse(textOf(store(value))));
    if (lost) throw new Error(`the next write erases ${pathOf(lost)}, which the schema lacks; to keep it, use z.looseObject`);
  } catch (error) {
    throw state.error(error);
  }
}

/** Returns the handler of a check. A typed message is one entry of the collection that its type names. */
export function stateCheck(ctx: Context, { values, collections }: Record<"values" | "collections", State[]>) {
  const { host } = ctx;
  const run = migrating(ctx, values, (typed) => {
    const collection = typed && collections.find(({ name }) => name === host.valueType());
    if (collection) check(collection, (format) => host.input(format));
    values.forEach((state, slot) => check(state, (format) => host.get(slot, format)));
  });
  return (typed: boolean) => {
    try {
      run(typed);
    } catch (error) {
      throw new StateMismatch((error as Error).message);
    }
  };
}
