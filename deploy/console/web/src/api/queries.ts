import { QueryClient, useQuery, type UseQueryResult } from "@tanstack/preact-query";
import { useRef } from "preact/hooks";
import { time } from "../format";
import { api, unwrap, type Result, type Schemas } from "./client";

// The server may be on loopback, so the browser's own offline detection does not apply.
export const queryClient = new QueryClient({
  defaultOptions: {
    queries: {
      retry: false,
      retryOnMount: false,
      networkMode: "always",
      staleTime: 1000,
      gcTime: 30_000,
      refetchOnWindowFocus: false,
    },
    mutations: { networkMode: "always" },
  },
});

/** Polling intervals in milliseconds. A hidden tab does not poll. */
export const every = { fast: 2000, sample: 5000, slow: 15_000 };

export const withTimeout = (signal: AbortSignal, millis = 15_000): AbortSignal =>
  AbortSignal.any([signal, AbortSignal.timeout(millis)]);

/** Reloads queries. A response that is already on its way may predate a change, so it is dropped. */
export function refresh(...queryKey: unknown[]): void {
  void queryClient.cancelQueries({ queryKey }).then(() => queryClient.invalidateQueries({ queryKey }));
}

/**
 * Polls a route; without an interval, only until it succeeds. After a failure, the result has both
 * the error and the last data.
 */
export function usePoll<T>(
  key: unknown[],
  interval: number | false,
  request: (signal: AbortSignal) => Result<T>,
): UseQueryResult<T> {
  return useQuery({
    queryKey: key,
    refetchInterval: ({ state }) => interval || (state.status === "error" && every.sample),
    queryFn: ({ signal }) => unwrap(request(withTimeout(signal))),
  });
}

const scanTimeout = 100_000;
/** A scan is repeated after at least this many times its duration, but at least once in `maxScanPause`. */
const scanPause = 10;
const maxScanPause = 120_000;

/** Like usePoll, for a route whose cost grows with the job's state. A slow one is polled less often. */
export function useScan<T>(
  key: unknown[],
  interval: number | false,
  request: (signal: AbortSignal) => Result<T>,
  enabled = true,
): UseQueryResult<T> {
  const took = useRef(0);
  return useQuery({
    queryKey: key,
    enabled,
    refetchInterval: () => interval && Math.max(interval, Math.min(scanPause * took.current, maxScanPause)),
    queryFn: ({ signal }) => {
      const start = performance.now();
      return unwrap(request(withTimeout(signal, scanTimeout))).finally(
        () => (took.current = performance.now() - start),
      );
    },
  });
}

export const useRelease = () => usePoll(["version"], false, (signal) => api.GET("/v1/version", { signal })).data;

/** Request options for a route whose only parameter is the job. */
export const ofJob = (job: string, signal?: AbortSignal) => ({ params: { path: { job } }, signal });

export const useIdentity = (interval: number | false = false) =>
  usePoll(["whoami"], interval, (signal) => api.GET("/v1/whoami", { signal: withTimeout(signal, 5000) }));

/** Reports whether the user has a role in a namespace, or in any if it is omitted. The server enforces it. */
export function useRole(role: "viewer" | "invoker" | "deployer", namespace?: string): boolean {
  const grants = useIdentity().data?.grants ?? [];
  return grants.some(
    (g) => [role, "deployer", "admin"].includes(g.role) && (!namespace || [namespace, "*"].includes(g.namespace)),
  );
}

export const useVersions = (job: { name: string; version: number }) =>
  usePoll(["versions", job.name, job.version], every.slow, (signal) =>
    api.GET("/v1/jobs/{job}/versions", ofJob(job.name, signal)),
  );

/** Returns the settings of a job's current version. Those of the previous one remain while they load. */
export function useSpec(job: { name: string; version: number }): Schemas["Job"] | undefined {
  const last = useRef<Schemas["Job"]>();
  return (last.current = useVersions(job).data?.find((v) => v.current)?.spec ?? last.current);
}

/** Returns a job's workflows, including removed ones, whose runs may remain. */
export function useWorkflowTypes(job: { name: string; version: number }): string[] {
  const modules = useVersions(job).data?.flatMap((v) => v.spec.modules ?? []) ?? [];
  const all = [...modules.flatMap((m) => m.description?.functions ?? []), ...useFunctions(job)];
  return [...new Map(all.map((f) => [f.type, f])).values()].flatMap((f) => (f.workflow ? f.type : []));
}

/** Returns a job's keyed functions. */
export function useFunctions(job: { name: string; version: number }): Schemas["FunctionSpec"][] {
  const modules = useSpec(job)?.modules ?? [];
  return modules.flatMap((m) => m.description?.functions ?? []).filter((f) => !f.step);
}

/** Polls the summary of one job, or of all. A sample that is old by the server's clock counts as a problem. */
export const useSummary = (job?: string) =>
  usePoll(["overview", job], job ? every.fast : every.sample, async (signal) => {
    const result = await api.GET("/v1/overview", { params: { query: { job } }, signal });
    const oldest = Date.parse(result.response.headers.get("Date") ?? "") - 4 * every.sample;
    for (const summary of result.data ?? []) {
      if (summary.sampledAt && Date.parse(summary.sampledAt) < oldest) {
        summary.problem ??= {
          code: "waiting",
          severity: "warning",
          reason: `The figures are stale since ${time(summary.sampledAt)}`,
          advice: "Check that the job's TaskManagers are reachable and not overloaded.",
        };
      }
    }
    return result;
  });
