// The order in which the harness delivers the messages and timers of ordered functions.
import { endOfTime } from "../duration.ts";
import { Effect } from "../host.ts";
import { definitions } from "../registry.ts";
import { encodeKey, sortable } from "./formats.ts";
import { splitTarget } from "./http.ts";
import type { Message, PendingEffect } from "./invocation.ts";
import type { Timers } from "./timers.ts";

/** Breaks ties between equal times. It compares element by element, and a prefix comes first. */
export type Rank = readonly (number | string)[];

/** Messages precede timers, and of origins, records precede functions, which precede requests. */
const [first, second, third] = [0, 1, 2];

/** The rank of a timer without a token, and of every timer of a function that is not ordered. */
export const plainTimer: Rank = [second];

export function compareRanks(a: Rank, b: Rank): number {
  const index = a.findIndex((part, i) => part !== b[i]);
  return index < 0 || index >= b.length ? a.length - b.length : a[index]! < b[index]! ? -1 : 1;
}

export function timerRank(owner: string, token: string): Rank {
  return token && definitions.get(owner)?.ordered ? [second, sortable(encodeKey(token))] : plainTimer;
}

export function addressOf({ type, key }: Pick<Message, "type" | "key">): string {
  return `${splitTarget(type).type} ${sortable(key)}`;
}

function originOf({ origin, source, sender }: Message): Rank {
  if (origin) return origin;
  if (source) return [first, sortable(encodeKey(source.topic)), source.partition, source.offset];
  return sender ? [second, sender.type, sortable(encodeKey(sender.key))] : [third];
}

/** Returns what an ordered function needs to know about the message of an effect, or the result of a call. */
export function orderOf(cause: Message, { kind, target, key }: PendingEffect): Pick<Message, "origin" | "turn" | "turnWatermark"> {
  const sender = definitions.get(cause.type)!;
  const stateless = !sender.ordered && !sender.workflow && Object.values(sender.layout()).flat().length === 0;
  const origin = [second, cause.type, sortable(cause.key), ...(stateless && (kind === Effect.Send || kind === Effect.Request) ? originOf(cause) : [])];
  if (kind === Effect.Later || kind === Effect.Request) return { origin, turn: "at once" };
  if (addressOf({ type: target, key }) !== addressOf(cause)) return { origin, turn: "waits" };
  return kind === Effect.At ? { origin, turn: "own timer" } : { origin, turn: "at once", turnWatermark: cause.turnWatermark };
}

/**
 * Returns a message as its function receives it now, or undefined if it now waits for the watermark.
 * Throws if the function refuses it as late.
 */
export function admit(arrived: Message, timers: Timers): Message | undefined {
  const message = { ...arrived, origin: originOf(arrived) }; // a named handler does not get the source
  const { turn = message.source ? "waits" : "at once", eventTime: time, origin } = message;
  const { type, handler = "" } = splitTarget(message.type);
  const spec = definitions.get(type)?.ordered;
  if (!spec || turn === "at once" || message.mark?.stage === "pass") return message;
  const [owner, watermark] = [addressOf(message), timers.watermark(type)];
  if (turn === "waited") return { ...message, inOrder: true, turnWatermark: time - 1 };
  if (turn === "own timer") {
    const ended = watermark === endOfTime && !timers.hasWaitingMessage(owner);
    return { ...message, inOrder: true, turnWatermark: ended ? endOfTime : time };
  }
  if (time <= watermark) {
    if (spec.acceptLate) return message;
    throw new Error(`late message: its event time ${time} is not after the watermark ${watermark} of ${type}; raise outOfOrderness, or set acceptLate`);
  }
  const listed = spec.priority.indexOf(handler);
  const rank = [first, listed < 0 ? spec.priority.length : listed, ...origin];
  timers.set({ due: time, rank, watermarkOf: type, owner, token: "", message: { ...message, turn: "waited" } });
  return undefined;
}
