import { useEffect } from "preact/hooks";
import { navigate, useSearch } from "wouter-preact/use-browser-location";
import type { Address } from "./api/client";

/** Returns the path of a job's page, relative to the console's base. */
export function jobPath(job: string, tab = "", query?: Record<string, string>): string {
  return `/jobs/${encodeURIComponent(job)}${tab && `/${tab}`}${query ? `?${new URLSearchParams(query).toString()}` : ""}`;
}

/** Returns the path of a key's page. With `at`, it shows the key's history in that checkpoint. */
export const keyPath = ({ job, ...query }: Address, tab = "key", at = ""): string =>
  jobPath(job, tab, at ? { ...query, at } : query);

/** Keeps a value in the query string, so that a link restores it. */
export function useParam(name: string): [string, (value: string) => void] {
  const set = (value: string) => {
    const url = new URL(location.href);
    if (value) url.searchParams.set(name, value);
    else url.searchParams.delete(name);
    navigate(url, { replace: true });
  };
  return [new URLSearchParams(useSearch()).get(name) ?? "", set];
}

export function useTitle(title: string): void {
  useEffect(() => {
    document.title = `${title} · Weir`;
  }, [title]);
}
