// Calls a function as an HTTP client would. Any status is a result, because the function chooses it.
import { api, functionPath, pathSegment, send, token, unwrap, type Address } from "./client";
import { ofJob } from "./queries";

export type Caller =
  | { kind: "operator" | "anonymous" }
  | { kind: "token"; token: string }
  | { kind: "test"; subject: string; claims: string };

interface Call {
  namespace: string;
  address: Address;
  handler: string;
  method: string;
  query: string;
  /** One "Name: value" per line. */
  headers: string;
  message: string;
  caller: Caller;
}

function parseClaims(text: string): Record<string, unknown> {
  try {
    return JSON.parse(text.trim() || "{}") as Record<string, unknown>;
  } catch (cause) {
    throw new Error('Write the claims as a JSON object, such as {"role": "seller"}.', { cause });
  }
}

async function tokenOf(caller: Caller, job: string): Promise<string | null> {
  switch (caller.kind) {
    case "operator":
      return token.get();
    case "anonymous":
      return null;
    case "token":
      return caller.token.trim().replace(/^Bearer +/i, "");
    case "test": {
      const body = { subject: caller.subject, claims: parseClaims(caller.claims) };
      return (await unwrap(api.POST("/v1/jobs/{job}/test-tokens", { ...ofJob(job), body }))).token;
    }
  }
}

function addHeaders({ headers }: Request, text: string): void {
  for (const [i, line] of text.split(/\r?\n/).entries()) {
    if (!line.trim()) continue;
    const [, name, value] = /^\s*([\w!#$%&'*+.^`|~-]+)\s*:(.*)$/.exec(line) ?? [];
    if (!name) throw new Error(`Line ${i + 1} of the headers is not "Name: value".`);
    // A browser sends each character as one byte, and silently drops some headers.
    headers.append(name, Array.from(new TextEncoder().encode(value), (byte) => String.fromCharCode(byte)).join(""));
    if (!headers.has(name)) throw new Error(`A browser cannot send the header ${name}. Use weir invoke.`);
  }
}

export async function invoke({ namespace, address, handler, method, query, headers, message, caller }: Call) {
  const parts = { ...functionPath(address.function), key: address.key, ...(handler && { handler }) };
  const path = Object.entries(parts).map(([name, value]) => pathSegment(name, value));
  const url = new URL(`/n/${pathSegment("namespace", namespace)}/in/${path.join("/")}`, location.href);
  url.search = query;
  const request = new Request(url, {
    method,
    body: method === "GET" ? null : new TextEncoder().encode(message),
    cache: "no-store",
    redirect: "manual", // a function must not redirect the user's token
  });
  addHeaders(request, headers);
  if (/event-stream/i.test(request.headers.get("Accept") ?? ""))
    throw new Error("This form shows one response and cannot subscribe. Remove the Accept header.");
  const response = await send(request, await tokenOf(caller, address.job));
  if (response.type === "opaqueredirect")
    throw new Error("The function replied with a redirect, which the console does not follow.");
  return { response, body: new Uint8Array(await response.arrayBuffer()) };
}
