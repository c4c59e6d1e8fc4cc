import { type Claims, type Method, parseClaims, sourceOf } from "./caller.ts";
import { duration, endOfTime, eventMillis } from "./duration.ts";
import { Effect, Format } from "./host.ts";
import type { Address, Details, Header, Host, Key, Payload, Source } from "./host.ts";
import { httpBody, httpDetails, isJson, pseudoHeader, queryValue, responseDetails, type ResponseOptions } from "./http.ts";

export interface SendOptions {
  /** The name of the value's type, which the receiver sees as ctx.valueType. */
  valueType?: string;
}

export interface TimerOptions extends SendOptions {
  /** Names the timer for ctx.cancel, in 1 to 255 bytes. It replaces this key's timer of the same token. */
  token?: string;
}

export interface EmitOptions {
  /** One of the topics that module.yaml lists for the egress. The default is its `topic`. */
  topic?: string;
  /** Use pairs to repeat a name. */
  headers?: Record<string, Key> | Iterable<readonly [string, Key]>;
  /** The Kafka timestamp, as a Date or in Unix milliseconds. The default is ctx.now. */
  timestamp?: number | Date;
}

const origins = ["function", "ingress", "request"] as const;

/**
 * One invocation, valid until its handler finishes. State changes and output are committed together
 * if the handler succeeds, and discarded if it throws.
 */
export class Context {
  constructor(
    /** The function type, "namespace/name". */
    readonly type: string,
    /** @internal */
    readonly host: Host,
    /** @internal The slots of the function's states, by state ID. */
    readonly slots: readonly (number | undefined)[],
  ) {}

  /** The key as text. Use keyBytes for keys that are not UTF-8. */
  get key(): string {
    return this.host.key(Format.String) as string;
  }

  get keyBytes(): Uint8Array {
    return this.host.key(Format.Bytes) as Uint8Array;
  }

  /** The processing time in Unix milliseconds. It does not advance during an invocation. */
  get now(): number {
    return this.host.now();
  }

  /** The time of the record or request that led to this message, in Unix milliseconds. */
  get eventTime(): number {
    return this.host.eventTime();
  }

  /** The time up to which all on-time messages have been processed, or -1 at first. It needs the option eventTime. */
  get watermark(): number {
    return watermarkOf(this);
  }

  /** Whether the event time is at or before the watermark. That is always true of an event-time timer. */
  get late(): boolean {
    return this.eventTime <= this.watermark;
  }

  /** Whether bounded input has ended. All event-time timers are then due, so one that sets itself again must stop. */
  get inputEnded(): boolean {
    return this.watermark === endOfTime;
  }

  /**
   * Whether an ordered function receives this message or timer in event-time order. It is false for what is delivered at
   * once: requests, service results, delayed messages, messages to itself, redrives and accepted late messages.
   */
  get inOrder(): boolean {
    return this.host.inOrder();
  }

  get origin(): "function" | "ingress" | "request" {
    return origins[this.host.kind() as 0 | 1 | 2];
  }

  /** The function that sent the message, if any. */
  get sender(): Address | undefined {
    return this.host.sender();
  }

  /** The input record's position, if the message comes from an ingress. */
  get source(): Source | undefined {
    return sourceOf(this.host);
  }

  /** Whether the input is a Kafka record with a null value. See weir.nullable. */
  get tombstone(): boolean {
    return this.host.tombstone();
  }

  /** The name of the value's type, or "". */
  get valueType(): string {
    return this.host.valueType();
  }

  /** All headers of the message, in order. */
  get headers(): Header[] {
    const all = this.host.headers();
    return this.host.source() ? all : all.filter(([name]) => !name.startsWith(":"));
  }

  /**
   * The verified claims of the end user who sent the request. There are none for anonymous requests,
   * operators, input records and messages from functions. Only Weir can set them.
   */
  get claims(): Claims | undefined {
    const json = pseudoHeader(this.host, ":claims");
    return json ? parseClaims(json) : undefined;
  }

  /** The request's method, with POST in place of GET. It is "" for a record or a function's message. */
  get method(): Method | "" {
    if (this.source ?? this.sender) return "";
    return (pseudoHeader(this.host, ":method") ?? "POST") as Method;
  }

  /** The request's query string as it was sent, without the "?". */
  get rawQuery(): string {
    return pseudoHeader(this.host, ":query") ?? "";
  }

  /** Returns the first value of a query parameter. */
  query(name: string): string | undefined {
    return queryValue(this.rawQuery, name);
  }

  /** Returns the first header with that name, as text. */
  header(name: string): string | undefined {
    const found = this.headers.find((header) => header[0] === name);
    return found && new TextDecoder().decode(found[1]);
  }

  /** Sends a message to a function. Messages between the same two addresses keep their order. */
  send(type: string, key: Key, value: Payload, options?: SendOptions): void {
    this.host.effect(Effect.Send, type, key, value, options && ["", options.valueType ?? "", 0, undefined]);
  }

  /** Sends a message after delayMs (at least 1), even if Weir restarts meanwhile. For a timer, use ctx.type and ctx.key. */
  sendAfter(delayMs: number, type: string, key: Key, value: Payload, options?: TimerOptions): void {
    const token = options?.token === undefined ? "" : checkToken(options.token);
    const delay = duration("the delay", Number.isFinite(delayMs) ? Math.max(delayMs, 1) : delayMs);
    this.host.effect(Effect.Later, type, key, value, [token, options?.valueType ?? "", delay, undefined]);
  }

  /** Like sendAfter, but waits until the watermark reaches the time, which becomes the message's event time. */
  sendAt(time: number | Date, type: string, key: Key, value: Payload, options?: TimerOptions): void {
    watermarkOf(this);
    const token = options?.token === undefined ? "" : checkToken(options.token);
    this.host.effect(Effect.At, type, key, value, [token, options?.valueType ?? "", eventMillis(time), undefined]);
  }

  /** Sets the event time of the messages and step outputs that follow in this invocation. */
  setEventTime(time: number | Date): void {
    this.host.effect(Effect.Stamp, "", "", "", ["", "", eventMillis(time), undefined]);
  }

  /** Cancels the delayed message that this function and key sent with that token, if there is one. */
  cancel(token: string): void {
    this.host.effect(Effect.Cancel, "", "", "", [checkToken(token), "", 0, undefined]);
  }

  /** Writes a record to an egress. An empty key means no key, and a null value is a tombstone. */
  emit(egress: string, key: Key, value: Payload, options?: EmitOptions): void {
    this.host.effect(Effect.Egress, egress, key, value, options && recordDetails(options));
  }

  /** Answers the HTTP request, if there is one. Objects are application/json. A second reply is an error. */
  reply(value: Payload, options?: ResponseOptions): void {
    const asText = typeof value === "string" && this.host.kind() === 2 && pseudoHeader(this.host, ":typed") !== undefined;
    if (options) return this.host.effect(Effect.Respond, "", "", httpBody(value), responseDetails("", value, options, asText));
    const typed = asText || (typeof value !== "number" && this.host.kind() === 2 && isJson(value));
    this.host.effect(Effect.Reply, "", "", typeof value === "object" ? httpBody(value) : value, typed ? httpDetails("", "", value, [], asText) : undefined);
  }

  /** Instead of replying, keeps the HTTP request waiting until this function and key call complete. */
  hold(token: string): void {
    this.host.effect(Effect.Hold, "", "", "", [checkToken(token, "reply"), "", 0, undefined]);
  }

  /** Answers the requests that this function and key hold under the token, if there are any. */
  complete(token: string, value: Payload, options?: ResponseOptions): void {
    this.host.effect(Effect.Complete, "", "", httpBody(value), responseDetails(checkToken(token, "reply"), value, options));
  }
}

function watermarkOf({ host, type }: Context): number {
  const watermark = host.watermark();
  if (watermark === undefined) throw new Error(`${type} has no watermark; add eventTime: true to its options`);
  return watermark;
}

function checkToken(token: string, kind = "timer"): string {
  // A UTF-16 code unit takes at most 3 bytes.
  if (!token || (token.length > 85 && new TextEncoder().encode(token).length > 255)) {
    throw new RangeError(`a ${kind} token must have 1 to 255 bytes`);
  }
  return token;
}

export function recordDetails({ topic = "", headers = [], timestamp }: EmitOptions): Details {
  const millis = timestamp === undefined ? undefined : Math.floor(+timestamp);
  if (millis !== undefined && !(millis >= 0 && Number.isSafeInteger(millis))) {
    throw new RangeError("the record timestamp is invalid or before 1970; omit it to use the current time");
  }
  const details: Details = [topic, "", 0, millis];
  for (const [name, value] of Symbol.iterator in headers ? headers : Object.entries(headers)) {
    details.push(name, value);
  }
  return details;
}
