// Runs a workflow's code in Node.js, with the clock, random numbers and microtasks of the engine.
import { createHash } from "node:crypto";
import process from "node:process";
import { setImmediate } from "node:timers";
import { rules } from "../edition.ts";
import { Effect, type Header, type Source } from "../host.ts";
import type { Patch } from "../locale.ts";
import { ignore } from "../workflow/promise.ts";
import { type Event, Flag, Kind } from "../workflow/protocol.ts";
import { type Program, reportUnhandled, Run } from "../workflow/run.ts";
import { clockPatches } from "./builtins.ts";
import { text } from "./formats.ts";
import { consoleMethods } from "./globals.ts";
import { Invocation, type PendingEffect } from "./invocation.ts";
import { NodePromiseHooks } from "./promise-hooks.ts";
import { holdSandbox } from "./sandbox.ts";
import { webPatches } from "./web.ts";

export interface JournalEvent extends Event {
  time: number;
  value: Uint8Array | null;
  valueType?: string;
  headers?: Header[];
  source?: Source;
}

export interface Command extends Pick<Event, "kind" | "flags" | "status" | "step"> {
  /** The arguments. */
  effect: PendingEffect;
}

/** What all executions of one run have in common. */
export interface RunSetup {
  type: string;
  key: Uint8Array;
  program: Program;
  seed: string;
  config: ReadonlyMap<string, string>;
  nodeApis: boolean;
}

// Kept here, because a test may install fake timers.
const nextTick = process.nextTick.bind(process);
const nextTask = () => new Promise((resolve) => setImmediate(resolve));

// Libraries such as lodash keep the function that they find on import, so it must follow later patches.
const generator = { random: Math.random };
Math.random = () => generator.random();

/** Executions change globals, so those of concurrent tests take turns. */
let previous: Promise<unknown> = Promise.resolve();

/** The runs that have needed the links between their promises, typically for a race. */
const needsLinks = new WeakSet<RunSetup>();

/** An execution starts without the costly links between promises, and starts over if its run needs them. */
export class Execution {
  private run!: Run;
  private hooks!: NodePromiseHooks;
  private readonly history: JournalEvent[] = [];
  /** The calls of console that the current delivery has passed on. */
  private logged = 0;
  private invocation!: Invocation;
  private commands: Command[] = [];
  private draws = 0;

  constructor(
    private readonly setup: RunSetup,
    /** The settings that the run has read. The execution adds to them. */
    public settings: Map<string, string | undefined>,
  ) {
    this.reset();
  }

  private reset(): void {
    const { setup, settings } = this;
    this.draws = 0;
    this.hooks = new NodePromiseHooks(needsLinks.has(setup));
    this.run = new Run(setup.type, setup.program, (head, step, ...parts) => {
      const kind: Kind = head & 0xff;
      const flags = (head >> 8) & 0xff;
      this.invocation.effect(kind === Kind.Emit ? Effect.Egress : Effect.Request, ...parts);
      const effect = this.invocation.effects.pop()!;
      if (kind === Kind.Setting) settings.set(effect.target, flags & Flag.Failed ? undefined : text(effect.value!));
      else this.commands.push({ kind, flags, status: head >> 16, step, effect });
    }, this.hooks);
    for (const [name, value] of settings) this.run.remember(name, value);
  }

  /** Returns the commands that follow each event. */
  deliver(events: JournalEvent[], replaying: boolean): Promise<Command[][]> {
    const result = previous.then(async () => {
      const settings = new Map(this.settings);
      this.logged = 0;
      let attempt = this.attempt(events, replaying);
      await attempt.catch(ignore);
      if (this.hooks.missedLinks) {
        needsLinks.add(this.setup);
        this.settings = settings;
        this.reset();
        await this.attempt(this.history, true);
        attempt = this.attempt(events, replaying);
      }
      const [commands, rejections] = await attempt;
      this.history.push(...events);
      if (!replaying) for (const error of rejections) reportUnhandled(error, this.run);
      return commands;
    });
    previous = result.catch(ignore);
    return result;
  }

  private async attempt(events: JournalEvent[], replaying: boolean): Promise<[Command[][], unknown[]]> {
    await nextTask(); // after this, the only microtasks are the workflow's
    const turns = () => this.turns(events, replaying);
    return await catchRejections(this.setup.nodeApis ? turns : () => holdSandbox(turns));
  }

  /** Mutes a replay, an attempt that has become invalid, and the lines that such an attempt has logged. */
  private consolePatches(replaying: boolean): Patch[] {
    let calls = 0;
    return consoleMethods.map((name): Patch => {
      const write = Reflect.get(console, name) as (...values: unknown[]) => void;
      const once = (...values: unknown[]) => {
        if (this.hooks.missedLinks || ++calls <= this.logged) return;
        const position = calls;
        write.apply(console, values);
        this.logged = calls = position; // one method may have called another
      };
      return [console, name, replaying ? ignore : once];
    });
  }

  private async turns(events: JournalEvent[], replaying: boolean): Promise<Command[][]> {
    const { type, key, config, nodeApis } = this.setup;
    const web = nodeApis && rules().hasFetch ? webPatches : []; // the sandbox has them too
    const restore = patch([...web, ...this.stableApis(), ...this.hooks.patches(), ...this.consolePatches(replaying)]);
    const turns = [];
    const stopHooks = this.hooks.start();
    this.run.enter();
    try {
      for (const event of events) {
        turns.push((this.commands = []));
        if (this.run.finished && event.kind !== Kind.Query) continue;
        this.invocation = new Invocation({ ...event, type, key, eventTime: event.time }, event.time, [], [], config);
        this.run.deliver(event, this.invocation);
        do await new Promise((resolve) => nextTick(resolve)); // a tick that a microtask requests follows all microtasks
        while (this.run.proceed());
        this.run.endTurn();
      }
      return turns;
    } finally {
      this.run.leave();
      stopHooks();
      restore();
    }
  }

  private stableApis(): Patch[] {
    const now = () => this.run.now;
    const draw = (outputLength: number) => createHash("shake256", { outputLength }).update(`${this.setup.seed} ${this.draws++}`).digest();
    const getRandomValues = (array: ArrayBufferView) => {
      new Uint8Array(array.buffer, array.byteOffset, array.byteLength).set(draw(array.byteLength));
      return array;
    };
    return [
      ...clockPatches(now),
      [performance, "now", now],
      [generator, "random", () => draw(6).readUIntBE(0, 6) / 2 ** 48],
      [crypto, "getRandomValues", getRandomValues],
      [crypto, "randomUUID", () => draw(15).toString("hex").replace(/(.{8})(.{4})(.{3})(.{3})/, "$1-$2-4$3-8$4-")],
    ];
  }
}

/** Replaces properties, and returns a function that restores them. */
function patch(patches: Patch[]): () => void {
  const originals = patches.map(([owner, name]): Patch => [owner, name, Reflect.get(owner, name)]);
  const assign = (list: Patch[]) => list.forEach(([owner, name, value]) => Reflect.set(owner, name, value));
  assign(patches);
  return () => assign(originals);
}

/** Keeps the unhandled rejections of an action from the test framework, and returns their reasons. */
async function catchRejections<T>(action: () => Promise<T>): Promise<[T, unknown[]]> {
  const reasons: unknown[] = [];
  const collect = (reason: unknown) => reasons.push(reason);
  const listeners = process.listeners("unhandledRejection");
  process.removeAllListeners("unhandledRejection").on("unhandledRejection", collect).on("rejectionHandled", ignore);
  try {
    return [await action(), reasons];
  } finally {
    await nextTask();
    process.off("unhandledRejection", collect).off("rejectionHandled", ignore);
    for (const listener of listeners) process.on("unhandledRejection", listener);
  }
}
