import type { Input } from "./codec.ts";
import { Context } from "./context.ts";
import type { Host } from "./host.ts";
import { declaredStates, type State, ValueState } from "./state.ts";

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
}

/** The error of an invocation whose message does not match the input codec. */
export class InvalidMessageError extends Error {
  override name = "InvalidMessageError";
}

/** A registered function. */
export class Definition {
  constructor(
    readonly type: string,
    readonly options: FunctionOptions<unknown>,
    private readonly handler: Handler<unknown>,
  ) {}

  /** Returns the function's states in slot order. States may be declared after the function. */
  layout(): { values: State[]; collections: State[] } {
    const states = [...new Set(this.options.states ?? declaredStates)];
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
  bind(host: Host): (typed: boolean) => void | Promise<void> {
    const ctx = this.context(host);
    const { handler } = this;
    const { read } = this.options.input;
    return (typed) => {
      let message;
      try {
        message = read(host, typed);
      } catch (error) {
        throw new InvalidMessageError(error instanceof Error ? error.message : String(error));
      }
      return handler(ctx, message);
    };
  }
}

export const definitions = new Map<string, Definition>();

/** Registers the function type "namespace/name". Call it at the top level. */
export function handle<T>(type: string, options: FunctionOptions<T>, handler: Handler<T>): void {
  if (!/^[\w.-]{1,255}\/[\w.-]{1,255}$/.test(type)) {
    throw new TypeError(`function type "${type}" must be namespace/name, using letters, digits, ".", "_" and "-"`);
  }
  if (typeof options?.input?.read !== "function" || typeof handler !== "function") {
    throw new TypeError(`${type} needs an input and a handler: weir.handle(type, { input: weir.json() }, handler)`);
  }
  if (definitions.has(type)) throw new Error(`function ${type} is registered twice`);
  definitions.set(type, new Definition(type, options, handler as Handler<unknown>));
}
