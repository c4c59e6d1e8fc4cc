// The records that a run exchanges with its host. docs/internals/workflow-protocol.md defines them.
import type { Details, Key, Payload } from "../host.ts";

export enum Kind {
  Start = 1,
  Result,
  Cancel,
  Setting,
  Query,
  Call = 16,
  Request,
  Sleep,
  Wait,
  Send,
  Emit,
  Drop,
  Return,
  Fail,
  Continue,
  Yield,
  Miss,
  Shield,
  Notice,
  Reclaim,
  Stop,
  Answer,
  Read,
}

export enum Flag {
  Replayed = 1,
  Failed = 2,
  Cancelled = 4,
  Ordered = 8,
  Shielded = 16,
  Endless = 32,
  Marker = 64,
}

/** The flag of a start whose run only decodes its input, and returns it. */
export const echoFlag = 16;

/** The flag of an event whose reads the host wants to know. */
export const reportFlag = 32;

/** Starts the name of the wait for an update. */
export const updatePrefix = "update:";

/** Starts the name of the wait for the next part of a response. The request's step follows. */
export const streamPrefix = "stream:";

/** The status of a drop that aborts a request or its stream. */
export const dropAborts = 1;

/** An entry of the journal. Its time, value and headers are those of the host's current message. */
export interface Event {
  kind: Kind;
  flags: number;
  status: number;
  step: number;
  /** The text of a failure, or the name of a setting or query. */
  text: string;
  /** Unix microseconds. */
  arrival: number;
}

/** Passes a command to the host. `head` is its kind, or the result of packHead. */
export type Command = (head: number, step: number, name: string, key: Key, value: Payload, details?: Details) => void;

/** Returns the details of a command that has only a time. */
export const timed = (time: number): Details => ["", "", time, undefined];

export function packHead(kind: Kind, flags: number, status = 0): number {
  return kind | (flags << 8) | (status << 16);
}
