// The services and settings that module.yaml provides.
import { type Input, parseFor, type Schema } from "./codec.ts";
import type { Context } from "./context.ts";
import { rules } from "./edition.ts";
import { jsonText } from "./exact/read.ts";
import { validate } from "./exact/schema.ts";
import { configMap, Effect, Format, type Payload } from "./host.ts";
import { httpBody, httpDetails, type HttpHeaders, pseudoHeader } from "./http.ts";

export interface ServiceRequest {
  /** The default is POST. */
  method?: "GET" | "HEAD" | "POST" | "PUT" | "PATCH" | "DELETE";
  /** The percent-encoded path and query, which are appended to the service's URL. */
  path?: string;
  headers?: HttpHeaders;
  body?: Payload;
  /** The handler of the calling function that receives the result. See weir.handleResult. */
  handler: string;
  /** Returned with the result, to tell calls apart. The service does not see it. */
  tag?: string;
  /** Delivers a 2xx response in parts as they arrive; see CallResult.more. It needs edition 2. */
  stream?: boolean;
}

export interface Service {
  /** @internal */
  readonly id?: string;
  /**
   * Sends a request after the invocation commits. The service may receive it more than once, always
   * with the same Idempotency-Key. The current address receives exactly one final result.
   */
  call(ctx: Context, request: ServiceRequest): void;
  /**
   * Ends the current address's pending calls to this service that have the tag. Each gets a final
   * result with an error and status 499. The service may still act on them. It needs edition 2.
   */
  cancel(ctx: Context, tag: string): void;
}

/** The outcome of a service call. ctx.header returns the response's headers by their lower-case names. */
export interface CallResult {
  /** Whether the result has a 2xx status and no error. */
  ok: boolean;
  /** The status of the last attempt, or 0 if it got no response. */
  status: number;
  /** Why Weir gave up, if it did. */
  error: string | undefined;
  /** Whether the service may have acted although there is an error, as after a timeout. */
  readonly outcomeUnknown: boolean;
  tag: string;
  /** True for each part of a streamed response. The final result has no body, and an error if the response broke off. */
  readonly more: boolean;
  /** The number of earlier results of this call. */
  readonly part: number;
  body: Uint8Array;
  text(): string;
  json<T = unknown>(schema?: Schema<T>): T;
}

export interface Setting {
  /** Returns the value in the running version of the job. A workflow run keeps the first value that it reads. */
  get(ctx: Pick<Context, "host">): string;
}

export const declaredServices: string[] = [];
export const declaredSettings: { name: string; optional: boolean }[] = [];

/** Declares that the module calls the service with this ID in module.yaml. Call it at the top level. */
export function service(id: string): Service {
  declaredServices.push(id);
  return {
    id,
    call(ctx, { method = "POST", path = "", headers, body = "", handler, tag, stream }) {
      if (typeof handler !== "string") {
        throw new TypeError(`a call to service "${id}" needs a handler for its result: add handler: "done" and weir.handleResult("${ctx.type}#done", ...), or use wf.request in a workflow`);
      }
      const details = httpDetails(handler, method, body, headers);
      if (tag) details.push(":tag", tag);
      if (stream) {
        requireEdition("stream");
        details.push(":stream", "always");
      }
      ctx.host.effect(Effect.Request, id, path, httpBody(body), details);
    },
    cancel(ctx, tag) {
      requireEdition("cancel");
      if (typeof tag !== "string" || !tag) throw new TypeError(`cancel needs the tag of a call to service "${id}"`);
      const details = httpDetails("", "", "", undefined);
      details.push(":cancel", "1", ":tag", tag);
      ctx.host.effect(Effect.Request, id, "", "", details);
    },
  };
}

function requireEdition(action: string): void {
  if (!rules().extendsCalls) throw new Error(`to ${action} a service call, declare weir.edition(2)`);
}

/** Declares a value of module.yaml's config section, at the top level. Without a fallback, it is required. */
export function config(name: string, fallback?: string): Setting {
  declaredSettings.push({ name, optional: fallback !== undefined });
  return {
    get(ctx) {
      const value = (ctx.host.mapGet(configMap, name, Format.String) as string | undefined) ?? fallback;
      if (value === undefined) throw new Error(`setting "${name}" is not set`);
      return value;
    },
  };
}

export const callResult: Input<CallResult> = {
  read(host) {
    const status = Number(pseudoHeader(host, ":status"));
    if (Number.isNaN(status)) throw new TypeError("the message is not the result of a service call");
    const error = pseudoHeader(host, ":error");
    const body = host.input(Format.Bytes) as Uint8Array;
    const text = () => new TextDecoder().decode(body);
    const json = <T>(schema?: Schema<T>) => {
      const value = parseFor(schema, jsonText(body));
      return schema ? validate(schema, value) : (value as T);
    };
    const ok = error === undefined && status >= 200 && status < 300;
    const result = { ok, status, error, tag: pseudoHeader(host, ":tag") ?? "", body, text, json };
    const enumerable = rules().extendsCalls; // an edition 1 program may store or send the whole result
    const part = enumerable ? pseudoHeader(host, ":part") : undefined;
    const more = part !== undefined && pseudoHeader(host, ":more") !== undefined;
    const outcomeUnknown = { value: error !== undefined && pseudoHeader(host, ":unknown") !== undefined, enumerable: rules().strictOutcomes };
    return Object.defineProperties(result, { more: { value: more, enumerable }, part: { value: Number(part ?? 0), enumerable }, outcomeUnknown }) as CallResult;
  },
};
