// Named handlers, held replies and service calls in the harness.
import { encodeSource } from "../caller.ts";
import { Effect, type Header, type Payload } from "../host.ts";
import { TerminalError } from "../http.ts";
import { definitions } from "../registry.ts";
import { Body, encodeKey, encodePayload, sortable, text } from "./formats.ts";
import type { Message, PendingEffect } from "./invocation.ts";

/** An HTTP response. A held one has status 0, and is updated when the function completes it. */
export class Reply extends Body {
  status = 0;
  /** By lower-case name. */
  headers: Record<string, string> = {};

  constructor() {
    super(new Uint8Array());
  }

  get held(): boolean {
    return this.status === 0;
  }
}

/** A call to a service that waits for its result. */
export interface ServiceCall {
  service: string;
  method: string;
  path: string;
  /** By lower-case name. */
  headers: Record<string, string>;
  body: Body;
  tag: string;
  /** Delivers the service's final response, and then all resulting messages. */
  respond(status: number, body?: Payload, headers?: Record<string, string>): Promise<void>;
  /** Delivers the result of a call whose attempts all went unanswered, so that its outcome is unknown. After part, it breaks off the response. */
  fail(cause: string): Promise<void>;
  /** Delivers the next part of a streamed response with status 200. Finish it with end or fail. */
  part(body: Payload, headers?: Record<string, string>): Promise<void>;
  /** Completes a streamed response. */
  end(): Promise<void>;
}

function headersOf(effect: Pick<PendingEffect, "headers">): Record<string, string> {
  return Object.fromEntries(effect.headers.map(([name, value]) => [name, text(value)]));
}

const watchers = new WeakMap<Reply, () => void>();

/** Calls the watcher as soon as the reply is not held. */
export function onFill(reply: Reply, watcher: () => void): void {
  if (reply.held) watchers.set(reply, watcher);
  else watcher();
}

export function fill(reply: Reply, effect: Pick<PendingEffect, "headers" | "value">): void {
  const { ":status": status = "200", ...headers } = headersOf(effect);
  Object.assign(reply, { status: Number(status), headers, bytes: effect.value });
  watchers.get(reply)?.();
}

export function splitTarget(target: string): { type: string; handler?: string; query?: string } {
  const [, type = "", handler, query] = /^([^#?]*)(?:#([^?]*))?(?:\?(.*))?$/s.exec(target)!;
  return { type, handler, query };
}

/** Throws if a server answers a request's method with 405. */
export function checkMethod(target: string, method = "POST", postOnly = false): void {
  const { type, handler } = splitTarget(target);
  const access = definitions.get(type)?.handlers.get(handler ?? "")?.access;
  if (method === "POST" || !access || access === "internal") return;
  if ((method === "GET") !== (access === "read")) throw new TerminalError(405, `${target} does not accept ${method}; GET is for read-only handlers`);
  if (handler === undefined && postOnly) throw new TerminalError(405, `${method} needs a named handler, or a job with compatibility: 0.6.0`);
}

/** Moves the handler and query of a type like "shop/order#get?full=1" into the message's headers. */
export function route(message: Message): Message & { readOnly: boolean } {
  const { type, handler, query } = splitTarget(message.type);
  const access = definitions.get(type)?.handlers.get(handler ?? "")?.access;
  const headers = [...(message.headers ?? [])];
  if (query) headers.push([":query", encodeKey(query)]);
  if (handler !== undefined && definitions.has(type)) {
    if (!access || (!message.awaited && access === (message.sender || message.source ? "read" : "internal"))) {
      throw new TerminalError(404, `${type} has no handler "${handler}" for this message`);
    }
    if (message.source) {
      const own = headers.filter(([name]) => !name.startsWith(":"));
      own.push([":source", encodeSource(message.source)], [":handler", encodeKey(handler)]);
      return { ...message, type, source: undefined, headers: own, readOnly: false };
    }
    headers.push([":handler", encodeKey(handler)]);
  }
  return { ...message, type, headers, readOnly: access === "read" };
}

/** Tracks held replies and pending calls. */
export class Exchanges {
  readonly calls = new Set<ServiceCall>();
  private readonly held = new Map<string, Reply[]>();
  /** The address that made a call, and a function that returns its result if it is cancelled. */
  private readonly owners = new WeakMap<ServiceCall, { address: string; cancel: () => Message }>();

  constructor(
    private readonly deliver: (message: Message) => Promise<unknown>,
    private readonly enqueue: (message: Message) => void,
  ) {}

  /** Applies an HTTP effect, and reports whether it was one. */
  apply(cause: Message, effect: PendingEffect, reply: Reply | undefined, order: Pick<Message, "origin">): boolean {
    const token = JSON.stringify([cause.type, sortable(cause.key), effect.topicOrToken]);
    const waiting = this.held.get(token) ?? [];
    if (effect.kind === Effect.Hold) {
      this.held.set(token, [...waiting, reply!]);
    } else if (effect.kind === Effect.Complete) {
      for (const other of waiting) fill(other, effect);
      this.held.delete(token);
    } else if (effect.kind === Effect.Request) {
      const { type, key, eventTime } = cause;
      const result = { type: `${type}#${effect.topicOrToken}`, key, eventTime, mark: effect.mark, sender: { type, key: text(key) }, ...order };
      const address = JSON.stringify([type, sortable(key)]);
      const { ":cancel": cancels, ":tag": tag = "" } = headersOf(effect);
      if (cancels) this.cancel(address, effect.target, tag);
      else this.addCall(effect, (value, headers) => ({ ...result, value, headers }), address);
    } else {
      return false;
    }
    return true;
  }

  private cancel(address: string, service: string, tag: string): void {
    for (const call of this.calls) {
      const owner = this.owners.get(call);
      if (owner?.address === address && call.service === service && call.tag === tag) this.enqueue(owner.cancel());
    }
  }

  /** Returns a function that aborts the call. */
  addCall(effect: PendingEffect, result: (body: Uint8Array, headers: Header[]) => Message, address = ""): () => void {
    const { ":tag": tag = "", ":stream": streams, ...headers } = headersOf(effect);
    let parts = 0;
    const next = (status: number, body: Payload, extra: Record<string, string>): Message => {
      if (!this.calls.has(call)) throw new Error(`the call to ${call.service} already has a result, or was aborted`);
      if (!extra[":more"]) this.calls.delete(call);
      const all = Object.entries({ ...extra, ":status": String(status), ":tag": tag });
      if (extra[":more"] || parts > 0) all.push([":part", String(parts++)]);
      const encoded = all.map(([name, value]): Header => [name.toLowerCase(), encodeKey(value)]);
      return result(encodePayload(body), encoded);
    };
    const failure = (cause: string) => ({ ":error": cause, ...(parts === 0 && { ":unknown": "1" }) });
    const call: ServiceCall = {
      service: effect.target,
      method: effect.valueType,
      path: text(effect.key),
      headers,
      body: new Body(effect.value!),
      tag,
      respond: async (status, body = "", extra = {}) => {
        await this.deliver(next(status, body, extra));
      },
      fail: (cause) => call.respond(parts > 0 ? 200 : 0, "", failure(cause)),
      part: async (body, extra) => {
        if (!streams) throw new Error(`the call to ${call.service} does not set stream; use respond`);
        await call.respond(200, body, { ...extra, ":more": "1" });
      },
      end: () => call.respond(200),
    };
    this.owners.set(call, { address, cancel: () => next(499, "", failure("the call was cancelled")) });
    this.calls.add(call);
    return () => void this.calls.delete(call);
  }
}
