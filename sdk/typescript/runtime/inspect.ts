import { mapStack } from "./stack.ts";

const maxDepth = 4;
const maxItems = 100;

/** Formats a value for a log line or a failure. Only errors take several lines. */
export function inspect(value: unknown, parents: unknown[] = []): string {
  if (typeof value === "string") return parents.length > 0 ? JSON.stringify(value) : value;
  if (typeof value === "function") return `[Function ${value.name}]`;
  if (typeof value !== "object" || value === null) return String(value);
  if (parents.includes(value)) return "[Circular]";
  if (parents.length > maxDepth) return "...";

  const inner = (item: unknown) => inspect(item, [...parents, value]);
  if (value instanceof Error) {
    const stack = typeof value.stack === "string" ? mapStack(value.stack) : "";
    const cause = value.cause === undefined ? "" : `caused by ${inner(value.cause)}`;
    return [`${value.name}: ${value.message}`, stack, cause].filter(Boolean).join("\n");
  }
  if (value instanceof RegExp) return String(value);
  if ("toJSON" in value && typeof value.toJSON === "function") return inner((value as { toJSON(): unknown }).toJSON());
  if (value instanceof Map) return `Map {${join(value, ([key, item]) => `${inner(key)} => ${inner(item)}`)}}`;
  if (value instanceof Set) return `Set {${join(value, inner)}}`;
  if (Array.isArray(value) || value instanceof Uint8Array) return `[${join(value, inner)}]`;
  return `{${join(Object.entries(value), ([key, item]) => `${key}: ${inner(item)}`)}}`;
}

function join<T>(items: Iterable<T>, format: (item: T) => string): string {
  const parts = [];
  for (const item of items) {
    if (parts.length === maxItems) return `${parts.join(", ")}, ...`;
    parts.push(format(item));
  }
  return parts.join(", ");
}
