// Applies a schema to values that may contain long numbers.
import type { Schema } from "../codec.ts";
import { rules } from "../edition.ts";
import { pathOf } from "../json.ts";
import { isDouble, met } from "./decimal.ts";
import type { Path } from "./members.ts";
import { isLong, parseWatching } from "./probe.ts";

type Members = Record<string | number, unknown>;

/**
 * Like schema.parse. If the schema refuses or changes a long number that spells a double, it gets that double
 * instead. For any other long number, the error gives the fix.
 */
export function validate<T>(schema: Schema<T>, value: unknown): T {
  const root: Members = { value };
  let result: T, changed: Path[];
  try {
    if (!(met.decimal || met.integer) || !rules().exactJson) return schema.parse(value);
    [result, changed] = parseWatching(schema, root);
  } catch (cause) {
    const paths = rules().exactJson ? pathsOf((cause as { issues?: unknown } | undefined)?.issues, []) : [];
    if (paths.filter((path) => narrow(root, path, cause)).length === 0) throw cause;
    return validate(schema, root.value);
  }
  return changed.filter((path) => narrow(root, path)).length > 0 ? validate(schema, root.value) : result;
}

/** Returns the paths of issues, including those of a union's branches. */
function pathsOf(issues: unknown, prefix: Path): Path[] {
  if (!Array.isArray(issues)) return [];
  return (issues.flat() as { path?: unknown; errors?: unknown }[]).flatMap(({ path, errors }) => {
    const full = Array.isArray(path) ? [...prefix, ...(path as Path)] : prefix;
    return [full, ...pathsOf(errors, full)];
  });
}

/** Replaces the long number at a path with a double, and reports whether there was one. */
function narrow(root: Members, path: Path, cause?: unknown): boolean {
  const keys = ["value", ...path];
  const last = keys.pop()!;
  const holder = keys.reduce<Members | undefined>((object, key) => object?.[key] as Members | undefined, root);
  const long = holder?.[last];
  if (!isLong(long)) return false;
  if (isDouble(String(long))) return Reflect.set(holder!, last, Number(long));
  const fix = `${typeof long === "bigint" ? "z.coerce.bigint() or " : ""}z.coerce.string(), or round it with z.coerce.string().transform(Number)`;
  throw new TypeError(`the schema ${cause ? "refuses" : "changes"} ${String(long)} at ${pathOf(path)}, which does not fit a number; read it with ${fix}`, { cause });
}
