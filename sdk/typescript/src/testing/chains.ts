// Makes a window add the final result of another once. The server's rules are in sdk/window/chain.go.
import { Effect, type Windows } from "../host.ts";
import { definitions } from "../registry.ts";
import { splitTarget } from "./http.ts";
import type { Invocation, Message, PendingEffect } from "./invocation.ts";
import type { Timers } from "./timers.ts";

/** The firing that has caused a message, and what has happened on the message's way. */
export interface Mark {
  /** A "result" replaces previews, and so does a "pass" with allowed lateness. Nothing precedes a "final". */
  stage: "preview" | "passPreview" | "pass" | "result" | "final";
  from: string;
  /** How many more invocations may continue a pass. */
  hops: number;
  /** Why a window cannot add the message. */
  obstacle?: string;
  /** Set on a pass that runs without tainted state, only to find a window that must refuse it. */
  probe?: true;
}

type Route = "nowhere" | "output" | "function" | "window" | "workflow" | "service";

const previews = ({ stage }: Mark): boolean => stage === "preview" || stage === "passPreview";

function obstructed(mark: Mark, why: string): Mark {
  const obstacle = `${why}; send the result from the final callback of ${mark.from} instead of fire`;
  return mark.obstacle ? mark : { ...mark, obstacle, hops: Math.min(mark.hops, 4) };
}

function routeOf({ kind, target }: PendingEffect): Route {
  if (kind === Effect.Request) return "service";
  if (kind === Effect.Hold) return "nowhere";
  if (kind !== Effect.Send && kind !== Effect.Later && kind !== Effect.At) return "output";
  if (definitions.get(target)?.window) return "window";
  return definitions.get(splitTarget(target).type)?.workflow ? "workflow" : "function";
}

const alone = (): boolean => [...definitions.values()].filter(({ window }) => window).length === 1;

/** Names the state that a message with a mark can change. The keys of a function with shared state count as one. */
function taintOf({ type, key, mark }: Message): string {
  const shares = definitions.get(type)!.layout().collections.some((state) => /^(broadcast|operator)\[/.test(state.type));
  return `${mark!.from} ${type} ${shares ? "" : key.join()}`;
}

/** Returns how far the watermark is past a window's last millisecond when the window expires. */
export const lagOf = ({ kind, lateness }: Windows): number => lateness + (kind === "session" ? 1 : 0);

/** Returns the mark for a firing in edition 2, or undefined for a pass that cannot lead to another window. */
export function markOf(from: string, { early, lateness }: Windows, timing: string): Mark | undefined {
  const mark = { from, hops: 32 };
  if (timing === "expiry") return alone() ? undefined : { ...mark, stage: "pass" };
  if (lateness === 0) return { ...mark, stage: timing === "early" ? "preview" : early > 0 ? "result" : "final" };
  const obstacle = "a window cannot wait for its own allowed lateness; send the result to a separate window function that is registered later";
  return { ...mark, stage: "passPreview", ...(alone() && { obstacle }) };
}

/** Returns an effect with its mark, unless it is dropped. */
function follow(mark: Mark, effect: PendingEffect, by: string): PendingEffect[] {
  const [route, pass] = [routeOf(effect), mark.stage === "pass"];
  if (route === "window") {
    return previews(mark) && !mark.obstacle ? [] : [{ ...effect, mark: pass ? { ...mark, stage: "result" } : mark }];
  }
  if (pass && (route !== "function" || mark.hops === 0)) return [];
  if (route === "service" && mark.stage === "passPreview") {
    mark = obstructed(mark, `it passes through a service call at ${by}, which cannot be repeated with the final result`);
  } else if (route !== "service" && effect.kind !== Effect.Send && effect.topicOrToken && (pass || previews(mark))) {
    mark = obstructed(mark, `${by} passes it through a timer with a token, which a firing that is not final can replace`);
  }
  return [{ ...effect, mark: { ...mark, hops: Math.max(mark.hops - 1, 0) }, ...(pass && { topicOrToken: "" }) }];
}

export class Chains {
  /** The result of taintOf for each state that depends on firings that were not final. */
  private readonly tainted = new Set<string>();
  /** The window that a function has fed, by "UPSTREAM FUNCTION". */
  private readonly leads = new Map<string, string>();
  /** The windows whose passes lead to another. */
  private readonly feeding = new Set<string>();
  /** The marks for the messages of workflows that have received a firing that was not final. */
  readonly workflows = new Map<string, Mark>();

  constructor(private readonly timers: Timers) {}

  /** Reports whether a message belongs to a probe that must not see the state of its address. */
  blank(message: Message): boolean {
    return Boolean(message.mark?.probe) && this.tainted.has(taintOf(message));
  }

  /** Returns the report or probe for a final result that tainted state may have kept from a window. */
  account({ message, effects }: Invocation, addressed: Message): Message[] {
    const { type, mark } = message;
    if (!mark || mark.obstacle || (mark.stage !== "pass" && mark.stage !== "result") || !this.tainted.has(taintOf(message))) return [];
    const [routes, to] = [effects.map(routeOf), this.leads.get(`${mark.from} ${type}`)];
    if (routes.includes("window")) return [];
    const why = `${type} has changed its state for a firing that was not final`;
    if (to && routes.every((route) => route === "nowhere" || route === "output")) {
      return [{ ...addressed, type: to, mark: obstructed(mark, `${why}, and has not passed the final value on`) }];
    }
    const probe = obstructed({ stage: "pass", from: mark.from, hops: 4, probe: true }, `${why}, and would send this value without that state`);
    return alone() ? [] : [{ ...addressed, mark: probe }];
  }

  /** Marks or removes the effects of an invocation, and reports whether its state writes are kept. */
  screen({ message, effects, values, collections }: Invocation): boolean {
    const { type } = message;
    let { mark } = message;
    if (!mark) return true;
    const routes = effects.map(routeOf).filter((route) => route !== "nowhere");
    const [feeds, pass, id] = [routes.includes("window"), mark.stage === "pass", taintOf(message)];
    const byState = `${type} has changed its state for a firing that was not final`;
    if (this.tainted.has(id) && (pass || mark.stage === "result")) mark = obstructed(mark, byState);
    if (pass && mark.hops === 0 && !mark.obstacle && routes.includes("function")) {
      throw new Error("a window's result has passed through 32 invocations, and may be in a loop; send it from the window's final callback");
    }
    const clear = feeds && !mark.obstacle;
    const discards = pass ? !clear : previews(mark) && clear && routes.every((route) => route === "window");
    if ([...values, ...collections].some(({ changed }) => changed) && (pass ? discards && !mark.probe : previews(mark) && !discards)) {
      this.tainted.add(id);
      mark = obstructed(mark, byState);
    }
    if (feeds && mark.stage !== "final") this.leads.set(`${mark.from} ${type}`, effects.find((e) => routeOf(e) === "window")!.target);
    if (feeds && (pass || mark.stage === "passPreview")) {
      const lag = lagOf(definitions.get(mark.from)!.window!.windows);
      for (const to of [type, ...effects.filter((e) => routeOf(e) === "window").map((e) => e.target)]) this.timers.chain(mark.from, to, lag);
      this.feeding.add(mark.from);
    }
    const next = mark;
    effects.splice(0, effects.length, ...effects.flatMap((effect) => follow(next, effect, type)));
    return !discards;
  }

  /** Records a message for a workflow. A run combines its inputs, and cannot pass their marks on. */
  enterWorkflow({ type: target, mark }: Message): void {
    if (!mark || !(previews(mark) || mark.obstacle)) return;
    const { type } = splitTarget(target);
    const why = `the workflow ${type} has received a firing that was not final`;
    this.workflows.set(type, obstructed({ stage: "final", from: mark.from, hops: 0 }, why));
  }

  /** Throws if a firing that may replace another starts a run that has a different input. */
  checkStart({ type, value, mark }: Message, input?: Uint8Array): void {
    if (!input || (mark?.stage !== "passPreview" && mark?.stage !== "result") || input.join() === (value ?? []).join()) return;
    const why = "the key already has a run with another input, such as an earlier firing";
    throw new Error(`${type} cannot start with this result of ${mark.from}: ${why}; start it from the final callback of ${mark.from} instead of fire`);
  }

  /** Reports whether the failure of a message matters. That of a pass does only if it may lead to a window. */
  reports({ mark }: Message): boolean {
    return mark?.stage !== "pass" || (!mark.probe && this.feeding.has(mark.from));
  }
}
