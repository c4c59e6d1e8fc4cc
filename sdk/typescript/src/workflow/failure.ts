// Tells the errors that fail a run from the bugs that pause it.
import { rules } from "../edition.ts";
import { TerminalError } from "../http.ts";
import { CallError, CancelledError } from "./result.ts";

/** What has gone wrong with the fetches of a run: error statuses, and abort reasons that are strings. */
export type FetchProblems = Set<unknown>;

let fetchFailures: WeakMap<object, CallError> | undefined;

/** Makes an error of fetch count as a step's failure, even after a library has wrapped it. It returns the error. */
export function markFetchFailure(error: unknown, failure: CallError): unknown {
  if (error instanceof Object) (fetchFailures ??= new WeakMap()).set(error, failure);
  return error;
}

let unknownOutcomes: WeakSet<object> | undefined;

/** Records that the call with this error may have taken effect. */
export function markUnknown(error: unknown): void {
  if (error instanceof Object) (unknownOutcomes ??= new WeakSet()).add(error);
}

/** The properties in which API clients say what happened. stripe has its cause in detail, and ai in lastError. */
type ClientError = Partial<Record<"name" | "message" | "cause" | "detail" | "lastError" | "status" | "statusCode", unknown>> & { response?: { status?: unknown } };

/** A client can give up without calling fetch. The bundler may add a number to the name of a class. */
const interruption = /(Abort|Timeout)Error\d*$/;

const interruptionOf = (error: object) => [(error as ClientError).name, error.constructor?.name].map(String).find((text) => interruption.test(text));

/** See isOutcomeUnknown. A client's timeout or abort error counts, because it does not say whether the request was sent. */
export function hasUnknownOutcome(error: unknown, problems: FetchProblems | undefined, depth = 0): boolean {
  if (typeof error === "string") return !!problems?.has(error);
  if (!(error instanceof Object) || depth > 8) return false;
  if (unknownOutcomes?.has(error) || interruptionOf(error)) return true;
  const { cause, detail, lastError } = error as ClientError;
  const causes: unknown[] = error instanceof AggregateError ? error.errors : [cause ?? detail ?? lastError];
  return causes.some((each) => hasUnknownOutcome(each, problems, depth + 1));
}

function fetchFailureOf(error: unknown, problems: FetchProblems | undefined, depth = 0): CallError | undefined {
  if (typeof error === "string" && problems?.has(error)) return new CallError(0, `fetch was aborted: ${error}`);
  if (!(error instanceof Object) || depth > 8) return undefined;
  const { message, cause, detail, lastError, status, statusCode, response } = error as ClientError;
  const failure = fetchFailures?.get(error) ?? fetchFailureOf(cause ?? detail ?? lastError, problems, depth + 1);
  if (failure) return failure;
  const kind = interruptionOf(error);
  if (kind) return new CallError(0, `${kind}: ${String(message)}`);
  const code = statusCode ?? status ?? response?.status;
  if (typeof code !== "number" || !problems?.has(code)) return undefined;
  return new CallError(code, `fetch got status ${code}${typeof message === "string" ? `: ${message}` : ""}`);
}

/** Returns the failure that an error ends a run with. Any other error is a bug, which pauses the run. */
export function failureOf(error: unknown, run: { fetchProblems?: FetchProblems }): CallError | TerminalError | undefined {
  if (error instanceof CallError || error instanceof TerminalError) return error;
  if (!(error instanceof AggregateError)) return rules().hasFetch ? fetchFailureOf(error, run.fetchProblems) : undefined;
  const failures = error.errors.map((each) => failureOf(each, run)); // from Promise.any
  return failures.includes(undefined) ? undefined : (failures.find((f) => f instanceof CancelledError) ?? failures[0]);
}
