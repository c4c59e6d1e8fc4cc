// The global fetch, as a request step. docs/internals/workflow-protocol.md defines its records.
import { rules } from "../edition.ts";
import type { Details } from "../host.ts";
import { fromBase64Url, toBinary } from "../web/bytes.ts";
import { Request, Response } from "../web/messages.ts";
import { markFetchFailure, markUnknown } from "./failure.ts";
import { markRetry } from "./fetch-edition2.ts";
import { dropAborts, Kind, packHead, streamPrefix } from "./protocol.ts";
import { CallError, CancelledError, type StepResult } from "./result.ts";
import { type Run, runFor } from "./run.ts";
import { Step } from "./step.ts";

const redirects = [301, 302, 303, 307, 308];
const withoutBody = [204, 205, 304];
/** The same as router.MaxFetchBody. */
const maxBody = 8 << 20;

export async function fetch(input: string | URL | Request, init?: RequestInit): Promise<Response> {
  // Clients probe for features with a data URL, and cache the result for all runs, so it must not be a step.
  if (!(input instanceof Request) && String(input).startsWith("data:")) return dataResponse(String(input));
  const run = runFor("fetch", "in a function, use weir.service");
  const request = new Request(input, init);
  if (typeof init?.body === "string") checkSize(init.body);
  const pending = Request.read(request);
  const body = pending instanceof Uint8Array ? pending : await pending;
  checkSize(body);
  if (request.signal.aborted) throw abortReason(run, request.signal);
  return await new Exchange(run, request).send(body);
}

function dataResponse(url: string): Response {
  const [, type, base64, text] = /^data:([^,]*?)(;base64)?,([^#]*)/.exec(url) ?? [];
  if (text === undefined) throw new TypeError("the data URL has no comma");
  const data = decodeURIComponent(text);
  return new Response(base64 ? fromBase64Url(data) : data, { headers: { "content-type": type || "text/plain;charset=US-ASCII" } });
}

/** The host checks this too, but the copies on the way there could exhaust the memory. */
function checkSize({ length }: string | Uint8Array): void {
  if (length > maxBody) throw networkError(new CallError(0, `the request's body exceeds the limit of ${maxBody >> 20} MiB; send it in several requests`));
}

function abortReason(run: Run, { reason }: { reason: unknown }): unknown {
  // A bug remains one if the code aborts its other requests because of it.
  if ([TypeError, ReferenceError, RangeError, SyntaxError].some((type) => reason instanceof type)) return reason;
  if (typeof reason === "string") (run.fetchProblems ??= new Set()).add(reason);
  return markFetchFailure(reason, new CallError(0, `fetch was aborted: ${String(reason)}`));
}

/** Converts the failure of a step to the TypeError that clients expect. */
function networkError(cause: unknown): unknown {
  if (!(cause instanceof CallError)) return cause;
  return markFetchFailure(cause instanceof CancelledError ? cause : new TypeError(`fetch failed: ${cause.message}`, { cause }), cause);
}

/** One request, and the reads of its streamed response. */
class Exchange {
  private readonly url: string;
  private readonly step: Step;
  private read?: Step;
  private controller?: ReadableStreamDefaultController<Uint8Array>;
  private ended = false;
  private readonly onAbort = () => this.abort(abortReason(this.run, this.request.signal));

  constructor(
    private readonly run: Run,
    private readonly request: Request,
  ) {
    this.url = request.url.split("#")[0]!;
    this.step = new Step(run, Kind.Request, this.url);
  }

  async send(body: Uint8Array): Promise<Response> {
    const { run, request, step, url } = this;
    const { keepsOwnKeys, strictOutcomes } = rules();
    const details: Details = [request.method, "", 0, undefined, ...[...request.headers].flat(), ":stream", "auto"];
    if (request.redirect === "follow") details.push(":redirect", "follow");
    const noteFailure = keepsOwnKeys ? undefined : markRetry(run, details, () => `${request.method} ${url} ${toBinary(body)}`);
    run.issue(Kind.Request, "", url, body, details, step);
    run.fetches = (run.fetches ?? 0) + 1;
    request.signal.addEventListener("abort", this.onAbort);
    let result;
    try {
      result = (await step.native) as StepResult;
    } catch (error) {
      this.end();
      noteFailure?.(step.number);
      result = error instanceof CallError ? error.response : undefined;
      if (!result?.header(":complete") || (strictOutcomes && result.header(":unknown"))) throw networkError(error);
    }
    return this.response(result);
  }

  private response(result: StepResult): Response {
    const { request } = this;
    const { status, received } = result;
    const streamed = result.header(":more") !== undefined;
    if (!streamed) this.end();
    if (status >= 400) (this.run.fetchProblems ??= new Set()).add(status);
    if (request.redirect === "error" && redirects.includes(status)) throw networkError(new CallError(status, `${this.url} redirects the request`));
    const headers = result.headers.filter(([name]) => !name.startsWith(":")).map(([name, value]): [string, string] => [name, toBinary(value)]);
    const whole = request.method === "HEAD" || withoutBody.includes(status) ? null : received;
    const target = result.header(":url");
    const response = new Response(streamed ? this.stream(received) : whole, { headers });
    return Object.assign(response, { status, type: "basic", url: target ?? this.url, redirected: target !== undefined });
  }

  /** It reads only on demand. The host keeps the other parts, and merges them into fewer steps. */
  private stream(first: Uint8Array): ReadableStream<Uint8Array> {
    return new ReadableStream({
      start: (controller) => {
        this.controller = controller;
        if (first.length > 0) controller.enqueue(first);
      },
      pull: (controller) => this.pull(controller),
      cancel: (reason) => this.abort(reason),
    }, { highWaterMark: 0 });
  }

  private async pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
    const { run, step } = this;
    // To the host a read is a wait. Races treat it as a request, so that it is never dropped.
    const read = (this.read = new Step(run, Kind.Request, streamPrefix + step.number));
    read.role = "stream";
    read.scope = step.scope;
    try {
      run.issue(Kind.Wait, read.name, "", "", undefined, read);
      const { received } = (await read.native) as StepResult;
      if (received.length > 0) return controller.enqueue(received);
      controller.close();
    } catch (error) {
      controller.error(networkError(error));
    }
    this.end();
  }

  private abort(reason: unknown): void {
    const { run, step, read } = this;
    if (this.ended || !run.canWrite) return;
    this.end();
    if (read && run.open.has(read.number)) run.drop(read);
    if (step.number > 0) run.write(packHead(Kind.Drop, 0, dropAborts), step.number);
    if (run.open.delete(step.number)) {
      markUnknown(reason);
      step.fail(reason);
    }
    this.controller?.error(reason);
  }

  private end(): void {
    if (!this.ended) this.run.fetches!--;
    this.ended = true;
    this.request.signal.removeEventListener("abort", this.onAbort);
  }
}
