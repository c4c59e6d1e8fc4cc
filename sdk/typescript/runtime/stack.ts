// Maps stack traces from the bundle to source lines.
import { engine } from "./engine.ts";

// Each row has a line and column of the bundle, and a file and line of the source.
const rows = new Uint32Array(engine.lines);

function sourceOf(line: number, column: number): string | undefined {
  let low = 0;
  for (let high = rows.length / 4; low < high; ) {
    const middle = (low + high) >> 1;
    if ((rows[middle * 4]! - line || rows[middle * 4 + 1]! - column) <= 0) low = middle + 1;
    else high = middle;
  }
  const row = (low - 1) * 4;
  const file = rows[row] === line ? engine.files[rows[row + 2]!] : undefined;
  return file && `${file}:${rows[row + 3]}`;
}

/** Rewrites the positions in a stack trace, and drops the frames of the SDK and the engine. */
export function mapStack(stack: string): string {
  const frames = stack.split("\n").map((frame) => {
    const at = frame.lastIndexOf("(weir:");
    if (at < 0) return frame.endsWith("(native)") ? "" : frame;
    const [, script, line, column] = frame.slice(at, -1).split(":");
    const source = script === "bundle" && sourceOf(Number(line), Number(column));
    return source ? `${frame.slice(0, at)}(${source})` : "";
  });
  return frames.filter(Boolean).join("\n");
}

/** Makes error.stack show source lines. Mapping on access keeps errors that are only caught cheap. */
export function installStackMapping(): void {
  const original = Object.getOwnPropertyDescriptor(Error.prototype, "stack")!;
  Error.stackTraceLimit = 20;
  Object.defineProperty(Error.prototype, "stack", {
    get(this: Error) {
      const stack: unknown = original.get!.call(this);
      return typeof stack === "string" ? mapStack(stack) : stack;
    },
  });
}
