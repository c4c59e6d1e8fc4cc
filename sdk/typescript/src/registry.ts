import type { Input } from "./codec.ts";
import { Context } from "./context.ts";
import { type Host, Kind, type Windows } from "./host.ts";
import { pseudoHeader, TerminalError } from "./http.ts";
import { migrating, sourcesOf } from "./migrate.ts";
import { warnIfDropped } from "./returning.ts";
import { declaredStates, type State, ValueState, WindowState } from "./state.ts";
import type { Program } from "./workflow/run.ts";

/** Handles one message. It may be async, but there is no I/O or timer to wait for. */
export type Handler<T> = (ctx: Context, message: T) => void | Promise<void>;

export interface FunctionOptions<T> {
  /** How to decode messages, such as weir.int or weir.json(schema). */
  input: Input<T>;
  /** The states that the function uses. The default is all states of the module. */
  states?: readonly State[];
  /** Topics whose records go to this function if there is no module.yaml. */
  ingresses?: readonly string[];
  /** Egresses that the function writes to. Without a module.yaml, each has a topic of its name. */
  egresses?: readonly string[];
  /**
   * Gives the function a watermark and lets it use ctx.sendAt. The watermark waits for the timers of the
   * event-time functions that were registered earlier, and of those in `after`.
   */
  eventTime?: boolean | { after: readonly string[] };
  /**
   * Delivers each key's messages in event-time order, merged with its event-time timers. It applies to all handlers of the
   * function, and implies eventTime. Of messages with the same time, those for the handlers in `priority` come first, in
   * that order; "" is the default handler. A late message becomes a dead letter, unless `acceptLate` is set.
   */
  ordered?: boolean | { priority?: readonly string[]; acceptLate?: boolean };
}

/** The options of a handler that takes no input. It ignores the value of its messages, which may be empty. */
export type WithoutInput<Options> = Omit<Options, "input"> & { input?: never };

/**
 * Completes the options of a handler that declares neither an input nor a parameter for one. Other options stay as they
 * are, so that a forgotten input is still refused.
 */
export function withInput<Options extends { input: unknown }>(options: Options | WithoutInput<Options>, handler: unknown): Options {
  const takesNone = typeof options === "object" && !("input" in options) && typeof handler === "function" && handler.length < 2;
  return (takesNone ? { ...(options as object), input: { read: () => undefined } } : options) as Options;
}

/** The error of an invocation whose message does not match the input codec. */
export class InvalidMessageError extends Error {
  override name = "InvalidMessageError";
}

type Access = "write" | "read" | "internal";
type Bound = (typed: boolean) => void | Promise<void>;

/** A registered function. */
export class Definition {
  /** By name. The default handler's is "". */
  readonly handlers = new Map<string, { access: Access; input: Input<unknown>; handler: Handler<unknown> }>();
  step?: true;
  /** By version. */
  workflow?: Map<number, Program>;
  window?: State & { windows: Windows };

  constructor(
    readonly type: string,
    public options: FunctionOptions<unknown>,
  ) {}

  get eventTime(): { after: readonly string[] } | undefined {
    const eventTime = this.options.eventTime || Boolean(this.options.ordered);
    return eventTime === true ? { after: [] } : eventTime || undefined;
  }

  get ordered(): { priority: readonly string[]; acceptLate: boolean } | undefined {
    const { ordered } = this.options;
    if (!ordered) return undefined;
    const { priority = [], acceptLate = false } = ordered === true ? {} : ordered;
    return { priority, acceptLate };
  }

  /** Adds the states, ingresses and egresses of another handler. */
  merge(more: FunctionOptions<unknown>): void {
    const { states, ingresses = [], egresses = [] } = this.options;
    this.options = {
      ...more,
      ...this.options,
      eventTime: typeof more.eventTime === "object" ? more.eventTime : this.options.eventTime || more.eventTime,
      ordered: mergeOrder(this.type, this.options.ordered, more.ordered),
      states: states && more.states && [...states, ...more.states],
      ingresses: [...ingresses, ...(more.ingresses ?? [])],
      egresses: [...egresses, ...(more.egresses ?? [])],
    };
  }

  /** Returns the function's states in slot order. States may be declared after the function. */
  layout(): { values: State[]; collections: State[] } {
    const listed = this.options.states ?? declaredStates;
    const states = [...new Set([...listed, ...sourcesOf(listed)])].filter((s) => !(s instanceof WindowState));
    if (this.window) states.unshift(this.window);
    const names = new Set<string>();
    for (const { name } of states) {
      if (names.has(name)) throw new Error(`${this.type} has two states named "${name}"; rename one`);
      names.add(name);
    }
    return {
      values: states.filter((state) => state instanceof ValueState),
      collections: states.filter((state) => !(state instanceof ValueState)),
    };
  }

  context(host: Host): Context {
    const slots = declaredStates.map((): number | undefined => undefined);
    for (const states of Object.values(this.layout())) states.forEach((state, slot) => (slots[state.id] = slot));
    // The engine shares a context between invocations, so it must not carry data from one to the next.
    return Object.freeze(new Context(this.type, host, slots));
  }

  /** Returns a function that handles the host's current message. */
  bind(host: Host): Bound {
    const { values, collections } = this.layout();
    return migrating(this.context(host), values, collections, this.bindHandlers(host));
  }

  private bindHandlers(host: Host): Bound {
    const bound = new Map(Array.from(this.handlers.keys(), (name) => [name, this.bindHandler(host, name)]));
    if (bound.size === 1 && bound.has("")) return bound.get("")!;
    return (typed) => {
      const handler = bound.get(pseudoHeader(host, ":handler") ?? "");
      if (!handler) throw new TerminalError(404, `${this.type} has no default handler; name one`);
      return handler(typed);
    };
  }

  private bindHandler(host: Host, name: string): Bound {
    const ctx = this.context(host);
    const { handler, input } = this.handlers.get(name)!;
    const { read } = input;
    const { type } = this;
    return (typed) => {
      running = type;
      let message;
      try {
        message = read(host, typed);
      } catch (error) {
        throw new InvalidMessageError(error instanceof Error ? error.message : String(error));
      }
      const result = handler(ctx, message);
      if (result === undefined || host.kind() !== Kind.request) return result;
      return warnIfDropped(name ? `${type}#${name}` : type, result);
    };
  }
}

type Order = FunctionOptions<unknown>["ordered"];

/** Combines the option ordered of two handlers, which must not contradict each other. */
function mergeOrder(type: string, a: Order, b: Order): Order {
  if (typeof a !== "object" || typeof b !== "object") return typeof b === "object" ? b : a || b;
  for (const name of ["priority", "acceptLate"] as const) {
    if (a[name] !== undefined && b[name] !== undefined && JSON.stringify(a[name]) !== JSON.stringify(b[name])) {
      throw new Error(`the handlers of ${type} have different values for ordered.${name}; set it on one of them`);
    }
  }
  return { priority: a.priority ?? b.priority, acceptLate: a.acceptLate ?? b.acceptLate };
}

/** The type of the function that was invoked last, for log lines. */
export let running = "";

export function setRunning(type: string): void {
  running = type;
}

export const definitions = new Map<string, Definition>();

/** Registers a function or a named handler that takes no input. */
export function handle(type: string, options: WithoutInput<FunctionOptions<unknown>>, handler: (ctx: Context) => void | Promise<void>): void;
/**
 * Registers the function type "namespace/name". Call it at the top level. A name like "shop/order#cancel"
 * registers a named handler. All handlers of a function type share its state.
 */
export function handle<T>(type: string, options: FunctionOptions<T>, handler: Handler<T>): void;
export function handle<T>(type: string, options: FunctionOptions<T> | WithoutInput<FunctionOptions<T>>, handler: Handler<T>): void {
  register(type, "write", withInput<FunctionOptions<T>>(options, handler), handler);
}

export function register<T>(type: string, access: Access, options: FunctionOptions<T>, handler: Handler<T>): Definition {
  if (!/^[\w.-]{1,255}\/[\w.-]{1,255}(#[\w.-]{1,255})?$/.test(type)) {
    throw new TypeError(`function type "${type}" must be namespace/name, using letters, digits, ".", "_" and "-"`);
  }
  if (typeof options?.input?.read !== "function" || typeof handler !== "function") {
    throw new TypeError(`${type} needs an input and a handler: weir.handle(type, { input: weir.json() }, handler)`);
  }
  const [base = "", name = ""] = type.split("#");
  if (!name && access !== "write") throw new TypeError(`${type} needs a handler name, as in "${type}#name"`);
  const definition = definitions.get(base) ?? new Definition(base, options);
  if (definition.workflow) throw new Error(`${base} is registered as both a function and a workflow; rename one`);
  if (definition.handlers.has(name)) throw new Error(`function ${type} is registered twice`);
  if (definitions.has(base)) definition.merge(options);
  definition.handlers.set(name, { access, input: options.input, handler: handler as Handler<unknown> });
  definitions.set(base, definition);
  return definition;
}
