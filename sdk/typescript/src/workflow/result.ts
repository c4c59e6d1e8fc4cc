// The results and failures of a workflow's steps.
import { type Claims, parseClaims } from "../caller.ts";
import { parseFor, type Schema } from "../codec.ts";
import { rules } from "../edition.ts";
import { envelope, jsonText, readJson } from "../exact/read.ts";
import { validate } from "../exact/schema.ts";
import { outside, transparent, writeJson } from "../exact/write.ts";
import { Format, type Header, type Payload } from "../host.ts";
import { queryValue } from "../http.ts";
import { type Reader, unreported } from "./reads.ts";

/** The reply of a function, the result of a child workflow, the response of a service, or a signal, update or query. */
export class StepResult {
  declare private decodeError?: unknown;
  declare private readonly reader?: Reader;

  constructor(
    private readonly noun: string,
    /** The name of a signal, update or query, or the target of a call or request. */
    readonly name: string,
    /** The HTTP status of a response or reply. */
    readonly status: number,
    /** @internal */
    readonly received: Uint8Array,
    /** @internal */
    readonly headers: Header[],
    reader = unreported,
  ) {
    if (reader !== unreported) Object.defineProperty(this, "reader", { value: reader }); // code must not see a difference
  }

  /** The value as a reader outside the module would get it. */
  get bytes(): Uint8Array {
    if (!this.hasTags) return this.received;
    return new TextEncoder().encode(writeJson(rules().exactJson ? this.json() : readJson(jsonText(this.received), Format.Json, true), outside));
  }

  /** @internal What to send if the result is passed on. */
  get payload(): Payload {
    return this.hasTags && rules().exactJson ? this.json<Payload>() : this.bytes;
  }

  private get hasTags(): boolean {
    for (let i = 0; i < envelope.length; i++) if (this.received[i] !== envelope.charCodeAt(i)) return false;
    return true;
  }

  /** @internal */
  get [transparent](): true {
    return true;
  }

  /** Whether the status is 2xx. */
  get ok(): boolean {
    return this.status >= 200 && this.status < 300;
  }

  /** The verified claims of the end user who sent a signal, update or query, if one did. */
  get claims(): Claims | undefined {
    const claims = this.header(":claims");
    return claims ? parseClaims(claims) : undefined;
  }

  /** Returns the first header with that name, as text. HTTP headers have lower-case names. */
  header(name: string): string | undefined {
    const found = this.headers.find((header) => header[0] === name);
    return found && new TextDecoder().decode(found[1]);
  }

  /** Returns a parameter from the URL of a signal, update or query. */
  query(name: string): string | undefined {
    return queryValue(this.header(":query") ?? "", name);
  }

  text(): string {
    return new TextDecoder().decode(this.bytes);
  }

  json<T = unknown>(schema?: Schema<T>): T {
    try {
      return (this.reader ?? unreported)(schema, () => this.decode(schema));
    } catch (error) {
      this.decodeError = error;
      throw error;
    }
  }

  /** @internal Whether json has thrown this error. */
  isDecodeError(error: unknown): boolean {
    return error !== undefined && error === this.decodeError;
  }

  private decode<T>(schema?: Schema<T>): T {
    const text = jsonText(this.received);
    let value: unknown;
    try {
      value = parseFor(schema, text);
    } catch (cause) {
      throw new SyntaxError(`the value of ${this.noun} ${this.name} is not JSON: ${JSON.stringify(text.slice(0, 64))}`, { cause });
    }
    return schema ? validate(schema, value) : (value as T);
  }

  /** Makes a result that is passed on stand for its value: JSON if it parses, and otherwise text. */
  toJSON(): unknown {
    const text = new TextDecoder("utf-8", { fatal: true }).decode(this.received);
    try {
      return parseFor(undefined, text);
    } catch {
      return text;
    }
  }
}

/** The value of wf.continueAsNew, which the workflow returns. */
export class Continuation {
  constructor(/** @internal */ readonly input: Payload | (() => Payload)) {}
}

/** The final failure of a step. If the workflow does not catch it, the run fails with its status. */
export class CallError extends Error {
  override name = "CallError";
  /** The last response of a service that Weir gave up on, if there was one. */
  declare readonly response?: StepResult;

  constructor(
    /** The status of a terminal error, or 500 after the last retry. For a service, its last status or 0. */
    readonly status: number,
    message: string,
    response?: StepResult,
  ) {
    super(message);
    if (response) Object.defineProperty(this, "response", { value: response }); // not part of the error's JSON
  }
}

/** The failure of a step that a cancellation has ended or refused. If you catch it, throw it again. */
export class CancelledError extends CallError {
  override name = "CancelledError";

  constructor(message = "the run was cancelled") {
    super(499, message);
  }
}
