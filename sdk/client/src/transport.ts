import { type Decoder, acceptTyped, decode, encode } from "./codec.js";
import { type WeirError, backoff, networkError, responseError, transient } from "./error.js";

/** Returns the caller's token, or nothing for an anonymous caller. refresh is true after the server has refused the last one. */
export type TokenSource = (request: { refresh: boolean }) => string | null | undefined | Promise<string | null | undefined>;

export interface ClientOptions {
  /** The server's data plane, such as "http://localhost:8089". */
  url: string;
  /** The job's namespace, if it is not the default one. */
  namespace?: string;
  token?: string | TokenSource;
  /** Milliseconds for which a request is retried after its first failure. The default is 30,000. */
  retryFor?: number;
  /** Keeps subscriptions connected while the page is hidden. Browsers share 6 HTTP/1.1 connections among all tabs. */
  keepWhenHidden?: boolean;
  /** Limits the connections for subscriptions. The default is 3 in a page, and no limit elsewhere. Raise it behind an HTTP/2 proxy. */
  maxStreams?: number;
  /** Replaces the global fetch. */
  fetch?: typeof fetch;
}

export interface ReadOptions<T> {
  query?: Record<string, string | number | boolean | null | undefined> | URLSearchParams;
  headers?: Record<string, string>;
  /** The default is text for a string, and otherwise json. */
  decode?: Decoder<T>;
  /** Stops waiting. A request that was sent may still take effect. */
  signal?: AbortSignal;
}

export interface InvokeOptions<T> extends ReadOptions<T> {
  method?: "POST" | "PUT" | "PATCH" | "DELETE";
  /** The default is random. Set it to make the request safe to repeat after a reload or restart. */
  idempotencyKey?: string;
}

/** Longer than the 30 s after which a server responds in any case, and than the interval of heartbeats. */
export const silenceLimit = 60_000;

/** Sends requests with the caller's token, and retries them. */
export class Transport {
  readonly url: string;
  #refreshing?: Promise<string | null | undefined>;

  constructor(readonly options: ClientOptions) {
    const url = new URL(options.url, globalThis.location?.href);
    if (!/^https?:$/.test(url.protocol)) throw new TypeError(`url must start with http:// or https://, but is "${options.url}"`);
    this.url = url.origin + url.pathname.replace(/\/+$/, "");
  }

  get canRefresh(): boolean {
    return typeof this.options.token === "function";
  }

  /** Returns the path and query of a handler. They contain no space or comma. */
  target(type: string, key: string, handler: string, query: ReadOptions<unknown>["query"] = {}): string {
    if (!/^[\w.-]+\/[\w.-]+$/.test(type)) throw new TypeError(`"${type}" is not a function type such as "shop/cart"; pass the handler separately`);
    if (typeof key !== "string" || typeof handler !== "string") throw new TypeError(`the key and the handler of ${type} must be strings`);
    const { namespace } = this.options;
    const parts = [...(namespace ? ["n", namespace] : []), "in", ...type.split("/"), key, ...(handler ? [handler] : [])];
    const dropped = parts.find((part) => /^\.{0,2}$/.test(part)); // fetch resolves these, even if they are escaped
    if (dropped !== undefined) throw new TypeError(`"${dropped}" cannot be a key or a name in a URL`);
    const entries = query instanceof URLSearchParams ? [...query] : Object.entries(query);
    const pairs = entries.flatMap(([name, value]) => (value === undefined || value === null ? [] : [[name, String(value)]]));
    return `/${parts.map(encodeURIComponent).join("/")}${pairs.length ? `?${new URLSearchParams(pairs)}` : ""}`;
  }

  /** Returns headers with the token. Concurrent callers share a refresh, because a refresh token may work only once. */
  async authorize(init: HeadersInit, refresh: boolean): Promise<Headers> {
    const headers = new Headers(init);
    const source = this.options.token;
    if (typeof source === "function" && refresh) {
      this.#refreshing ??= Promise.resolve(source({ refresh })).finally(() => (this.#refreshing = undefined));
    }
    const token = typeof source === "function" ? await (this.#refreshing ?? source({ refresh })) : source;
    if (token && !headers.has("authorization")) headers.set("authorization", `Bearer ${token}`);
    return headers;
  }

  fetch(target: string, init: RequestInit): Promise<Response> {
    // Browsers make requests for one URL wait for each other if the response could be cached.
    return (this.options.fetch ?? fetch)(this.url + target, { ...init, cache: "no-store" });
  }

  /** Sends a request under one idempotency key. */
  async write<T>(target: string, value: unknown, options: InvokeOptions<T>): Promise<T> {
    const { body, type } = encode(value);
    const headers = new Headers(options.headers);
    if (type && !headers.has("content-type")) headers.set("content-type", type);
    headers.set("idempotency-key", options.idempotencyKey ?? headers.get("idempotency-key") ?? randomKey());
    return decodeReply(await this.#retry(target, { method: options.method ?? "POST", body, headers, signal: options.signal }), options.decode);
  }

  /** Sends a GET. If waits is true, the server's timeout is no failure, and the request is repeated without limit. */
  async read<T>(target: string, options: ReadOptions<T>, waits = false): Promise<T> {
    return decodeReply(await this.#retry(target, { headers: new Headers(options.headers), signal: options.signal }, waits), options.decode);
  }

  async #retry(target: string, init: RequestInit & { headers: Headers }, waits = false): Promise<Reply> {
    init.headers.set("accept", `${init.headers.get("accept") ?? "*/*"}, ${acceptTyped}`);
    let deadline: number | undefined;
    for (let failures = 0, refresh = false; ; failures++) {
      const sent = performance.now();
      const outcome = await this.#attempt(target, { ...init, headers: await this.authorize(init.headers, refresh) });
      if ("body" in outcome) return outcome;
      const { error, response } = outcome;
      error.idempotencyKey = init.headers.get("idempotency-key") ?? undefined;
      if (response?.headers.has("weir-epoch")) throw error; // the function's own response, which a retry would repeat
      refresh = error.status === 401 && this.canRefresh && !refresh;
      if (refresh) continue;
      // These responses show that the job was available during the wait.
      if (waits && (error.status === 504 || error.type === "attempt-ended") && transient(error)) {
        [deadline, failures] = [undefined, 0];
        await sleep(backoff(0), init.signal);
        continue;
      }
      if (waits && deadline !== undefined) deadline += performance.now() - sent; // the wait may have been healthy
      deadline ??= performance.now() + (this.options.retryFor ?? 30_000);
      const delay = backoff(failures, response);
      if (!transient(error) || error.type === "job-at-rest" || performance.now() + delay > deadline) throw error;
      await sleep(delay, init.signal);
    }
  }

  async #attempt(target: string, init: RequestInit): Promise<Reply | { error: WeirError; response?: Response }> {
    init.signal?.throwIfAborted();
    const attempt = new AbortController();
    const abort = () => attempt.abort(new Error("timed out"));
    const timer = setTimeout(abort, silenceLimit);
    init.signal?.addEventListener("abort", abort);
    try {
      const response = await this.fetch(target, { ...init, signal: attempt.signal });
      if (!response.ok) return { error: await responseError(response), response };
      return { body: new Uint8Array(await response.arrayBuffer()), type: response.headers.get("content-type") };
    } catch (cause) {
      init.signal?.throwIfAborted();
      return { error: networkError(this.url, cause) };
    } finally {
      clearTimeout(timer);
      init.signal?.removeEventListener("abort", abort);
    }
  }
}

interface Reply {
  body: Uint8Array;
  type: string | null;
}

function decodeReply<T>({ body, type }: Reply, decoder: Decoder<T> | undefined): T {
  return decode(body, !!type?.startsWith("text/"), decoder);
}

/** Unlike crypto.randomUUID, this also works in pages that are served over plain HTTP. */
function randomKey(): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** Resolves after a delay, or as soon as the signal aborts. */
export function sleep(millis: number, signal?: AbortSignal | null): Promise<void> {
  return new Promise((resolve) => {
    const done = () => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", done);
      resolve();
    };
    const timer = setTimeout(done, millis);
    signal?.addEventListener("abort", done);
  });
}
