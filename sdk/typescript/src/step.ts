// Stateless steps, which run on a record before it is keyed.
import type { Context } from "./context.ts";
import { eventMillis } from "./duration.ts";
import { Effect, Format, type Host, type Key, type Payload } from "./host.ts";
import { type FunctionOptions, register } from "./registry.ts";

export type StepOptions<T> = Pick<FunctionOptions<T>, "input" | "egresses">;

/** Takes the output of a step. */
export class Collector {
  constructor(private readonly host: Host) {}

  /** Passes a value to the next step or, from the last step, to the ingress's targets. */
  collect(key: Key, value: Payload): void {
    this.host.effect(Effect.Send, "", key, value, undefined);
  }

  /**
   * Declares that the record's partition has no more records up to and including that time. It has an
   * effect only if the ingress's watermark strategy is punctuated.
   */
  emitWatermark(time: number | Date): void {
    this.host.effect(Effect.Punctuate, "", "", "", ["", "", eventMillis(time), undefined]);
  }
}

/**
 * Registers a step, which module.yaml can list under the steps of an ingress. It may also send messages
 * and write to egresses. If it throws, the original record has no effects and becomes a dead letter.
 */
export function step<T>(
  type: string,
  options: StepOptions<T>,
  handler: (ctx: Context, value: T, out: Collector) => void | Promise<void>,
): void {
  if (typeof handler !== "function") throw new TypeError(`${type} needs a handler: weir.step(type, options, handler)`);
  const run = (ctx: Context, value: T) => handler(ctx, value, new Collector(ctx.host));
  register(type, "write", { ...options, states: [] }, run).step = true;
}

/** Registers a step that replaces each value and keeps its key. */
export function mapStep<T>(type: string, options: StepOptions<T>, map: (value: T) => Payload): void {
  step(type, options, (ctx, value, out) => out.collect(ctx.keyBytes, synchronous(type, map(value))));
}

/** Registers a step that replaces each value with any number of values of the same key. */
export function flatMapStep<T>(type: string, options: StepOptions<T>, map: (value: T) => Iterable<Payload>): void {
  step(type, options, (ctx, value, out) => {
    for (const item of synchronous(type, map(value))) out.collect(ctx.keyBytes, item);
  });
}

/** Registers a step that passes a value on unchanged if keep returns true. */
export function filterStep<T>(type: string, options: StepOptions<T>, keep: (value: T) => boolean): void {
  step(type, options, (ctx, value, out) => {
    if (!synchronous(type, keep(value))) return;
    out.collect(ctx.keyBytes, ctx.tombstone ? "" : (ctx.host.input(Format.Bytes) as Uint8Array));
  });
}

/** Rejects the result of an async callback, which would silently become {} in JSON. */
export function synchronous<T>(type: string, result: T): T {
  if (result instanceof Promise) throw new TypeError(`a callback of ${type} returned a promise; remove async`);
  return result;
}
