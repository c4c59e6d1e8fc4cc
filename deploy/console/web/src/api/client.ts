import createClient from "openapi-fetch";
import { encodeKey } from "./keys";
import type { components, paths } from "./schema";

export type Schemas = components["schemas"];

/** An error response, or with status 0, a request that got no response. */
export class ApiError extends Error {
  constructor(
    readonly status: number,
    readonly problem: Partial<Schemas["ErrorModel"]>,
  ) {
    const fields = problem.errors?.map((e) => `${e.location}: ${e.message}`) ?? [];
    super([problem.detail ?? problem.title ?? `HTTP ${status}`, ...fields].join("\n"));
  }
}

export const hasStatus = (error: unknown, status: number): boolean =>
  error instanceof ApiError && error.status === status;

/** The bearer token. It is forgotten when the tab closes. */
export const token = {
  get: () => sessionStorage.getItem("weir.token"),
  set: (value: string) => sessionStorage.setItem("weir.token", value),
  clear: () => sessionStorage.removeItem("weir.token"),
};

const keyParameters = ["key", "contains", "prefix"];
const encode = (name: string, value: unknown): string =>
  (keyParameters.includes(name) ? encodeKey : encodeURIComponent)(String(value));

export function pathSegment(name: string, value: unknown): string {
  const segment = encode(name, value);
  // A browser would remove the segment, and send the request to another route.
  if (/^(\.|%2e){0,2}$/i.test(segment)) throw new Error(`A browser cannot send the ${name} "${segment}". Use the CLI.`);
  return segment;
}

/** Sends a request with a bearer token, unless it has its own credentials. */
export async function send(request: Request, secret: string | null): Promise<Response> {
  if (secret && !request.headers.has("Authorization")) request.headers.set("Authorization", `Bearer ${secret}`);
  try {
    return await fetch(request);
  } catch {
    const outcome = request.method === "GET" ? "" : " The request may still have taken effect.";
    throw new ApiError(0, { title: "No response", detail: `The server did not respond.${outcome}` });
  }
}

/** The control API. Its routes, parameters and responses are typed by the OpenAPI document. */
export const api = createClient<paths>({
  pathSerializer: (path, values) => path.replace(/\{(\w+)\}/g, (_, name: string) => pathSegment(name, values[name])),
  querySerializer: (query) =>
    Object.entries(query)
      .filter(([, value]) => value !== undefined)
      .map(([name, value]) => `${name}=${encode(name, value)}`)
      .join("&"),
  fetch: (request) => send(request, token.get()),
});

export type Result<T> = Promise<{ data?: T; error?: unknown; response: Response }>;

/** A proxy can respond with any body, which is then shown as the detail. */
function asProblem(response: Response, body: unknown): ApiError["problem"] {
  if (body && typeof body === "object" && "title" in body && typeof body.title === "string")
    return body as ApiError["problem"];
  return {
    title: `HTTP ${response.status}`,
    detail: (typeof body === "string" ? body : JSON.stringify(body))?.slice(0, 4096),
  };
}

/** Returns the body of a successful response, and throws an ApiError for any other. */
export async function unwrap<T>(result: Result<T>): Promise<T> {
  const { data, error, response } = await result;
  if (!response.ok) throw new ApiError(response.status, asProblem(response, error));
  return data as T;
}

/** Request options that send a body as it is, instead of as JSON. */
export const rawBody = (content: BodyInit, type: string) => ({
  body: "",
  bodySerializer: () => content,
  headers: { "Content-Type": type },
});

/** One key of one function of a job. */
export interface Address {
  job: string;
  function: string;
  key: string;
}

/** Splits a function type into its two path parameters. */
export function functionPath(type: string): { namespace: string; function: string } {
  const slash = type.lastIndexOf("/");
  return { namespace: type.slice(0, slash), function: type.slice(slash + 1) };
}

/** Like JSON.parse, but JSON.stringify restores every digit of a number that a double cannot hold. */
export function parseExact(text: string): unknown {
  const { rawJSON } = JSON as { rawJSON?: (text: string) => unknown };
  return JSON.parse(text, (_, value: unknown, context?: { source: string }) => {
    if (typeof value !== "number") return value;
    if (rawJSON && context) return context.source === String(value) ? value : rawJSON(context.source);
    if (Math.abs(value) <= Number.MAX_SAFE_INTEGER) return value;
    throw new Error("This browser would round a large number in the value. Update it, or use the CLI.");
  });
}

/** The properties of a component that shows part of a job. */
export interface JobProps {
  job: Schemas["JobView"];
}
