// What happens to a value that a handler returns.
import type { Context } from "./context.ts";
import type { Payload } from "./host.ts";

/** Makes a handler reply with the value that it returns, unless that is undefined. */
export function replying<A extends unknown[]>(handler: (ctx: Context, ...message: A) => Payload | void | Promise<Payload | void>) {
  return async (ctx: Context, ...message: A): Promise<void> => {
    const value = await handler(ctx, ...message);
    if (value !== undefined) ctx.reply(value);
  };
}

const warned = new Set<string>();

/** Warns once per handler that its result does not reach the HTTP client. */
export function warnIfDropped(handler: string, result: unknown): void | Promise<void> {
  if (result instanceof Promise) return result.then((value) => warnIfDropped(handler, value));
  if (result === undefined || warned.has(handler)) return;
  warned.add(handler);
  console.warn(`${handler} returned a value, which is ignored; to send it, call ctx.reply or wrap the handler in weir.replying`);
}
