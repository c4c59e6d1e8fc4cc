// The encoding of HTTP requests and responses. Weir's own data travels in pseudo-headers.
import type { Details, Host, Payload } from "./host.ts";
import { isForm } from "./json.ts";

/** Use pairs to repeat a name. */
export type HttpHeaders = Record<string, string> | Iterable<readonly [string, string]>;

export interface ResponseOptions {
  /** 200 to 599. The invocation's effects are committed whatever the status. */
  status?: number;
  headers?: HttpHeaders;
}

/**
 * An error that is not retried. As with any error, the invocation has no effects. An HTTP client gets
 * the status (400 to 499) and the message; any other message becomes a dead letter at once.
 */
export class TerminalError extends Error {
  override name = "TerminalError";

  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
    if (!(Number.isInteger(status) && status >= 400 && status <= 499)) {
      throw new RangeError(`the status of a TerminalError must be 400 to 499, not ${status}`);
    }
  }
}

/** Reports whether a body's default type is application/json. Numbers are plain text in all SDKs. */
export function isJson(body: Payload): boolean {
  return typeof body === "boolean" || (typeof body === "object" && !(body instanceof Uint8Array));
}

/** Encodes search parameters as a form, as fetch does. */
export function httpBody(body: Payload): Payload {
  return isForm(body) ? body.toString() : body;
}

export function httpDetails(name: string, method: string, body: Payload, headers: HttpHeaders = [], asText = false): Details {
  const details: Details = [name, method, 0, undefined];
  let needsType = asText || isJson(body);
  for (const [header, value] of Symbol.iterator in headers ? headers : Object.entries(headers)) {
    if (header.startsWith(":")) throw new TypeError(`"${header}" is not a valid header name`);
    needsType &&= header.toLowerCase() !== "content-type";
    details.push(header.toLowerCase(), value);
  }
  if (needsType && asText) details.push("content-type", "text/plain; charset=utf-8");
  else if (needsType) details.push("content-type", isForm(body) ? "application/x-www-form-urlencoded;charset=UTF-8" : "application/json");
  return details;
}

export function responseDetails(token: string, body: Payload, options: ResponseOptions = {}, asText = false): Details {
  const details = httpDetails(token, "", body, options.headers, asText);
  details.push(":status", String(options.status ?? 200));
  return details;
}

/** Ignores the headers of an input record, so that a Kafka producer cannot forge a service response. */
export function pseudoHeader(host: Host, name: string): string | undefined {
  const found = host.source() ? undefined : host.headers().find((header) => header[0] === name);
  return found && new TextDecoder().decode(found[1]);
}

export function queryValue(query: string, name: string): string | undefined {
  for (const pair of query.split("&")) {
    const [key = "", ...value] = pair.split("=");
    if (unescape(key) === name) return unescape(value.join("="));
  }
  return undefined;
}

/** Unlike decodeURIComponent, it keeps malformed escapes, as browsers do. */
function unescape(text: string): string {
  return text.replaceAll("+", " ").replace(/(%[\da-f]{2})+/gi, (run) => {
    return new TextDecoder().decode(Uint8Array.from(run.slice(1).split("%"), (hex) => parseInt(hex, 16)));
  });
}
