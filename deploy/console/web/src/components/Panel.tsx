import type { UseQueryResult } from "@tanstack/preact-query";
import { CircleAlert, CircleCheck, Info, TriangleAlert } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useRef } from "preact/hooks";
import { ApiError } from "../api/client";
import { sentence, time } from "../format";

interface Titled {
  title: string;
  children?: ComponentChildren;
}

export function Panel({ title, hint, tools, children }: Titled & { hint?: string; tools?: ComponentChildren }) {
  return (
    <section class="panel" aria-label={title}>
      <header>
        <h2>{title}</h2>
        <span class="muted grow">{hint}</span>
        {tools}
      </header>
      {children}
    </section>
  );
}

type Query<T> = Pick<UseQueryResult<T>, "data" | "error" | "dataUpdatedAt" | "errorUpdatedAt">;

/** Returns the error of a query's last request. A query without data clears its own during a retry. */
export function useLastError(query: Query<unknown>): Error | null {
  const last = useRef<Error | null>(null);
  if (query.error || query.errorUpdatedAt <= query.dataUpdatedAt) last.current = query.error;
  return last.current;
}

/** Renders a query's data, marked as stale if the last refresh failed. */
export function Loaded<T>({ query, children }: { query: Query<T>; children: (data: T) => ComponentChildren }) {
  const error = useLastError(query);
  if (query.data === undefined)
    return error ? (
      <Failure error={error} />
    ) : (
      <p class="empty" aria-busy>
        Loading…
      </p>
    );
  return (
    <div class={error ? "loaded stale" : "loaded"}>
      {error && (
        <p class="stale-note">
          Stale since {time(query.dataUpdatedAt)}. {sentence(error.message)}
        </p>
      )}
      {children(query.data)}
    </div>
  );
}

export function Empty({ title, children }: Titled) {
  return (
    <div class="empty">
      <strong>{title}</strong>
      {children && <p>{children}</p>}
    </div>
  );
}

const icons = { error: CircleAlert, warning: TriangleAlert, info: Info, good: CircleCheck };
export type Tone = keyof typeof icons;

export function Notice({ tone, title, children }: Titled & { tone: Tone }) {
  const Icon = icons[tone];
  return (
    <div class={`notice ${tone}`} role={tone === "error" ? "alert" : undefined}>
      <Icon />
      <div>
        <strong>{title}</strong>
        {children && <p>{children}</p>}
      </div>
    </div>
  );
}

export function Failure({ error }: { error: Error }) {
  const title = (error instanceof ApiError && error.problem.title) || "The request failed";
  return (
    <Notice tone="error" title={sentence(title)}>
      {error.message}
    </Notice>
  );
}
