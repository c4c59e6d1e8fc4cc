// Added to the modules of edition 2 that use streams. It extends the classes of engine/streams.js.
import "./events.ts";
import type { QueuingStrategy, Transformer } from "node:stream/web";
import { inScope } from "../src/workflow/hooks.ts";
import { currentRun, type Run } from "../src/workflow/run.ts";
import { rules } from "../src/edition.ts";

/** Journals depend on this number. */
const chunksPerTurn = 400;

const budgets = new WeakMap<Run, { turn: number; chunks: number; next?: Promise<unknown> }>();

/**
 * Counts a chunk, and returns a promise if it has to wait for the next turn. Libraries buffer whole answers,
 * and piping one in a single turn would exceed the time limit.
 */
function pace(): Promise<unknown> | undefined {
  const run = currentRun();
  if (!run?.canWrite || !rules().hasFetch) return undefined;
  let budget = budgets.get(run);
  if (budget?.turn !== run.turns) budgets.set(run, (budget = { turn: run.turns, chunks: 0 }));
  if (++budget.chunks > chunksPerTurn && !budget.next) {
    const marker = inScope(run.hooks, { shielded: true, handler: run.hooks.scope()?.handler }, () => run.mark(run.arrival));
    marker.role = "stream";
    budget.next = marker.native;
  }
  return budget.next;
}

class PacedTransformStream<I, O> extends TransformStream<I, O> {
  constructor(transformer: Transformer<I, O> = {}, writable?: QueuingStrategy<I>, readable?: QueuingStrategy<O>) {
    const methods = transformer as Record<string, ((...args: unknown[]) => void) | undefined>;
    const [start, flush, cancel, own] = ["start", "flush", "cancel", "transform"].map((name) => methods[name]?.bind(transformer));
    const pass = own ?? ((chunk: unknown, controller: TransformStreamDefaultController) => controller.enqueue(chunk));
    const transform = (chunk: I, controller: TransformStreamDefaultController) => pace()?.then(() => pass(chunk, controller)) ?? pass(chunk, controller);
    super({ start, flush, cancel, transform }, writable, readable);
  }
}

/** A stream that converts chunks, and omits empty results. `convert` gets undefined at the end. */
class ConvertingStream<I, O extends { length: number }> extends PacedTransformStream<I, O> {
  readonly encoding = "utf-8";

  constructor(convert: (chunk?: I) => O) {
    const transform = (chunk: I | undefined, controller: TransformStreamDefaultController<O>) => {
      const result = convert(chunk);
      if (result.length > 0) controller.enqueue(result);
    };
    super({ transform, flush: (controller) => transform(undefined, controller) });
  }
}

class TextDecoderStream extends ConvertingStream<Uint8Array, string> {
  constructor(...options: ConstructorParameters<typeof TextDecoder>) {
    const decoder = new TextDecoder(...options);
    super((chunk) => decoder.decode(chunk, { stream: chunk !== undefined }));
  }
}

class TextEncoderStream extends ConvertingStream<string, Uint8Array> {
  constructor() {
    let surrogate = "";
    super((chunk) => {
      const text = surrogate + (chunk ?? "");
      surrogate = chunk !== undefined && /[\ud800-\udbff]/.test(text.slice(-1)) ? text.slice(-1) : "";
      return new TextEncoder().encode(text.slice(0, text.length - surrogate.length));
    });
  }
}

Object.assign(globalThis, { TransformStream: PacedTransformStream, TextDecoderStream, TextEncoderStream });
