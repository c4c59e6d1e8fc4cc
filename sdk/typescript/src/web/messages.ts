// Request and Response of the fetch standard. The packages that implement them need Node.js, or lack streams.
import { classOf, isForm } from "../json.ts";
import { bytesOf, concat, toBinary } from "./bytes.ts";

type HeadersInit = ConstructorParameters<typeof Headers>[0];
type Content = string | Uint8Array | ReadableStream<Uint8Array> | null;

const encode = (text: string) => new TextEncoder().encode(text);

function streamOf(chunks: Iterator<Uint8Array> | AsyncIterator<Uint8Array>): ReadableStream<Uint8Array> {
  return new ReadableStream({
    async pull(controller) {
      const next = await chunks.next();
      if (next.done) controller.close();
      else controller.enqueue(next.value);
    },
  }, { highWaterMark: 0 });
}

/** A fixed boundary gives a retried upload the same body. A form that contains it gets a random one. */
const usualBoundary = "weir-form-boundary-7d1c5e0b9a4f";

async function* multipart(entries: [string, string | File][], headers: Headers): AsyncGenerator<Uint8Array> {
  const crlf = (text: string) => text.replace(/\r\n|\r|\n/g, "\r\n");
  const quote = (name: string) => `"${name.replace(/["\r\n]/g, encodeURIComponent)}"`;
  const parts = [];
  for (const [name, value] of entries) {
    const head = `Content-Disposition: form-data; name=${quote(crlf(name))}`;
    if (typeof value === "string") {
      parts.push(encode(`${head}\r\n\r\n${crlf(value)}`));
      continue;
    }
    const fileHead = `${head}; filename=${quote(value.name)}\r\nContent-Type: ${value.type || "application/octet-stream"}\r\n\r\n`;
    parts.push(concat(encode(fileHead), bytesOf(await value.arrayBuffer())));
  }
  const boundary = parts.some((part) => toBinary(part).includes(usualBoundary)) ? crypto.randomUUID() : usualBoundary;
  headers.set("content-type", (headers.get("content-type") ?? "").replace(usualBoundary, boundary));
  for (const part of parts) yield concat(encode(`--${boundary}\r\n`), part, encode("\r\n"));
  yield encode(`--${boundary}--\r\n`);
}

function extract(body: unknown, headers: Headers): [content: Content, type?: string] {
  if (body === undefined || body === null) return [null];
  if (body instanceof ReadableStream) return [body as ReadableStream<Uint8Array>];
  if (body instanceof ArrayBuffer || ArrayBuffer.isView(body)) return [bytesOf(body).slice()];
  if (isForm(body)) return [body.toString(), "application/x-www-form-urlencoded;charset=UTF-8"];
  if (body instanceof Blob) return [body.stream(), body.type];
  if (classOf(body) === "FormData") return [streamOf(multipart([...(body as FormData)], headers)), `multipart/form-data; boundary=${usualBoundary}`];
  return [`${body as string}`, "text/plain;charset=UTF-8"];
}

/** It makes a stream only if code asks for one, because streams are expensive. */
class Body {
  readonly headers: Headers;
  #content: Content;
  #used = false;

  constructor(body: unknown, headers: HeadersInit) {
    this.headers = new Headers(headers);
    const [content, type] = body instanceof Body ? [body.#take()] : extract(body, this.headers);
    this.#content = content;
    if (type && !this.headers.has("content-type")) this.headers.set("content-type", type);
  }

  get body(): ReadableStream<Uint8Array> | null {
    const content = typeof this.#content === "string" ? encode(this.#content) : this.#content;
    return (this.#content = content instanceof Uint8Array ? streamOf((content.length > 0 ? [content] : []).values()) : content);
  }

  get bodyUsed(): boolean {
    return this.#used || (this.#content instanceof ReadableStream && this.#content.locked);
  }

  #take(): Content {
    if (this.bodyUsed) throw new TypeError("the body has already been read; call clone() before the first read");
    this.#used = this.#content !== null;
    return this.#content;
  }

  /** Consumes the body. Only a stream needs a promise. */
  static read(message: Body): Uint8Array | Promise<Uint8Array> {
    const content = message.#take() ?? "";
    if (typeof content === "string") return encode(content);
    return content instanceof Uint8Array ? content : readAll(content);
  }

  protected copy(): Content {
    const content = this.#take();
    const [own, other] = content instanceof ReadableStream ? content.tee() : [content, content];
    this.#used = false;
    this.#content = own;
    return other;
  }

  async bytes(): Promise<Uint8Array> {
    return await Body.read(this);
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    return (await Body.read(this)).slice().buffer;
  }

  async blob(): Promise<Blob> {
    return new Blob([await this.arrayBuffer()], { type: this.headers.get("content-type") ?? "" });
  }

  async text(): Promise<string> {
    return new TextDecoder().decode(await Body.read(this));
  }

  async json(): Promise<unknown> {
    return JSON.parse(await this.text());
  }
}

async function readAll(stream: ReadableStream<Uint8Array>): Promise<Uint8Array> {
  let data: Uint8Array = new Uint8Array();
  let length = 0;
  for (let reader = stream.getReader(), next; !(next = await reader.read()).done; ) {
    const chunk = bytesOf(next.value);
    if (length + chunk.length > data.length) data = concat(data, new Uint8Array(length + chunk.length));
    data.set(chunk, length);
    length += chunk.length;
  }
  return data.slice(0, length);
}

export class Request extends Body {
  readonly url: string;
  readonly method: string;
  readonly redirect: string;
  readonly signal: AbortSignal;

  constructor(input: string | URL | Request, init?: RequestInit) {
    const base = input instanceof Request ? input : undefined;
    super(init?.body ?? base, init?.headers ?? base?.headers);
    this.url = base?.url ?? absolute(input as string | URL);
    this.method = (init?.method ?? base?.method ?? "GET").toUpperCase();
    this.redirect = init?.redirect ?? base?.redirect ?? "follow";
    this.signal = (init?.signal === undefined ? base?.signal : init.signal) ?? new AbortController().signal;
    if (/^(GET|HEAD)$/.test(this.method) && this.body) throw new TypeError(`a ${this.method} request cannot have a body; set its method`);
  }

  get [Symbol.toStringTag](): string {
    return "Request";
  }

  clone(): Request {
    return new Request(this, { body: this.copy() as RequestInit["body"] });
  }
}

function absolute(url: string | URL): string {
  try {
    return new URL(url).href;
  } catch {
    throw new TypeError(`"${String(url)}" is not an absolute URL; start it with the url of a service in module.yaml`);
  }
}

export class Response extends Body {
  readonly status: number;
  readonly statusText: string;
  readonly type: string = "default";
  readonly url: string = "";
  readonly redirected: boolean = false;

  constructor(body?: unknown, { status = 200, statusText = "", headers }: ResponseInit = {}) {
    super(body, headers);
    if (!(status >= 200 && status <= 599)) throw new RangeError(`the status of a response must be 200 to 599, not ${status}`);
    this.status = status;
    this.statusText = statusText;
  }

  static json(value: unknown, init?: ResponseInit): Response {
    const response = new Response(encode(JSON.stringify(value)), init);
    if (!response.headers.has("content-type")) response.headers.set("content-type", "application/json");
    return response;
  }

  get ok(): boolean {
    return this.status >= 200 && this.status < 300;
  }

  get [Symbol.toStringTag](): string {
    return "Response";
  }

  clone(): Response {
    const { headers, status, statusText, type, url, redirected } = this;
    return Object.assign(new Response(this.copy(), { headers, statusText }), { status, type, url, redirected });
  }
}
