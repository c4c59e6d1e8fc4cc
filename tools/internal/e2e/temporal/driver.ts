import { randomUUID } from "node:crypto";
import { setTimeout as delay } from "node:timers/promises";
import type { Requests, Service } from "./service.ts";

/** The input of every pattern. */
export interface Input {
  /** The ID of the top run, which its children also send to the service. */
  id: string;
  /** The length of a tick in milliseconds. Every timer lasts a whole number of ticks. */
  tick: number;
  n: number;
}

/** A run that, like its children, can advance only through the driver. */
export interface Idle {
  /** The names of their open requests. */
  requests: string[];
  /** The JSON result, "failed", or "cancelled", which includes a kill. */
  outcome?: string;
}

export interface Run {
  start(input: Input): Promise<void>;
  /** Returns undefined while the system has work to do, including timers that are due. */
  idle(): Promise<Idle | undefined>;
  /** Returns whether the signal was accepted. */
  signal(name: string, value: number): Promise<boolean>;
  /** Resolves after the run has the update. The answer is JSON, or "error". */
  update(name: string, value: number): Promise<{ answer: Promise<string> }>;
  query(name: string): Promise<string>;
  cancel(): Promise<void>;
  kill(): Promise<void>;
}

export interface System {
  run(pattern: string, id: string): Run;
  stop(): Promise<void>;
}

/** Polls until read returns a value. The limit only turns a hang into an error. */
export async function until<T>(what: string, read: () => Promise<T | false | undefined>): Promise<T> {
  for (let pause = 20, waited = 0; waited < 120_000; waited += pause, pause = Math.min(pause * 1.5, 500)) {
    await delay(pause);
    const value = await read();
    if (value) return value;
  }
  throw new Error(`timed out waiting for ${what}`);
}

/**
 * Applies events to a new run, each after the system has finished with the one before, and returns
 * the trace. Timers are real, so a slow machine can let one fire before its tick. Such an attempt
 * is repeated with longer ticks, whatever its trace was.
 */
export async function play(system: System, service: Service, pattern: string, events: string[]): Promise<string> {
  const ticks = events.filter((event) => event === "tick").length;
  for (let tick = ticks > 0 ? 3000 : 3_600_000; ; tick *= 2) {
    const id = randomUUID();
    const attempt = new Attempt(system.run(pattern, id), service.of(id), { id, tick, n: 0 });
    const started = Date.now();
    const trace = await attempt.play(events);
    if (Date.now() - started < (attempt.ticks + 1) * tick) return trace;
  }
}

const statuses: Record<string, number> = { ok: 200, last: 200, fail: 422, retry: 503 };

class Attempt {
  ticks = 0;
  readonly #trace: string[] = [];
  readonly #answers: Promise<string>[] = [];
  #values = 0;
  #outcome?: string;

  constructor(
    private readonly run: Run,
    private readonly requests: Requests,
    private readonly input: Input,
  ) {}

  async play(events: string[]): Promise<string> {
    await this.run.start(this.input);
    await this.#settle();
    for (const event of events) await this.#apply(event);
    while (this.requests.held.length > 0) await this.#apply("ok");
    if (!this.#outcome) await this.run.kill();
    for (const answer of this.#answers) this.#trace.push(`>${await answer}`);
    return this.#trace.join(" ");
  }

  async #apply(event: string): Promise<void> {
    const [kind, name] = event.split(":");
    this.#trace.push(event);
    if (kind in statuses) {
      const held = this.requests.held.sort((a, b) => a.name.localeCompare(b.name));
      const request = kind === "last" ? held.pop() : held.shift();
      if (!request) return;
      request.response.writeHead(statuses[kind]).end(request.name);
    } else if (kind === "tick") {
      this.ticks++;
      await delay(this.input.tick);
    } else if (kind === "signal") {
      if (!(await this.run.signal(name, ++this.#values))) this.#trace.push(">error");
    } else if (kind === "update") {
      this.#answers.push((await this.run.update(name, ++this.#values)).answer);
    } else if (kind === "query") {
      this.#trace.push(`>${await this.run.query(name)}`);
    } else if (kind === "start") {
      await this.run.start({ ...this.input, n: ++this.#values });
    } else if (kind === "cancel" || kind === "kill") {
      if (!this.#outcome) await this.run[kind]();
    } else {
      throw new Error(`unknown event ${event}`);
    }
    await this.#settle();
  }

  async #settle(): Promise<void> {
    const { outcome } = await until(`${this.run.constructor.name} after "${this.#trace.join(" ")}"`, async () => {
      const held = this.requests.held.map((request) => request.name);
      const idle = await this.run.idle();
      return idle?.requests.every((name) => held.includes(name)) && idle;
    });
    this.#trace.push(...this.requests.arrived.splice(0).sort().map((name) => `+${name}`));
    if (outcome && outcome !== this.#outcome) this.#trace.push(`=${outcome}`);
    this.#outcome = outcome;
  }
}
