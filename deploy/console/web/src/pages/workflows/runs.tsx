// Queries and labels that the workflow pages share.
import { api, type JobProps, type Schemas } from "../../api/client";
import { every, useScan, useWorkflowTypes } from "../../api/queries";
import { Badge, State } from "../../components/Figures";
import { KeyLink } from "../../components/Value";
import { sum, time } from "../../format";

export type Run = Schemas["WorkflowRun"];
export type Step = Schemas["WorkflowStep"];
export type Counts = Schemas["WorkflowCount"][];

export const isFinished = (run: Run): boolean => !["pending", "running", "paused"].includes(run.status);

/** Counts the runs with a status, of one workflow or of all. */
export const runCount = (counts: Counts, status: Run["status"], workflow?: string): number =>
  sum(counts, (c) => (!workflow || c.workflow === workflow ? (c.runs[status] ?? 0) : 0));

interface Filter {
  workflow?: string;
  status?: string[];
  prefix?: string;
  cursor?: string;
  limit: number;
}

export function useRuns(job: JobProps["job"], query: Filter, interval = every.fast) {
  return useScan(
    ["runs", job.name, query],
    interval,
    (signal) => api.GET("/v1/jobs/{job}/workflows", { params: { path: { job: job.name }, query }, signal }),
    useWorkflowTypes(job).length > 0,
  );
}

/** Enough of a digest to tell modules apart. */
const shortDigest = (digest: string): string => digest.replace("sha256:", "").slice(0, 8);

export function RunStatus({ run }: { run: Run }) {
  return (
    <>
      <State state={run.status} /> {run.cancelling && <Badge tone="warning">cancelling</Badge>}
      {!!run.conflictingStarts && <Badge tone="warning">input ignored</Badge>}
      {run.earlierCode && <Badge>earlier code {shortDigest(run.module ?? "")}</Badge>}
    </>
  );
}

/** What a step does, with a link to the key or child run that it addresses. */
export function StepLabel({ job, step }: { job: string; step: Step }) {
  const addressed = ["call", "child", "send"].includes(step.kind);
  return (
    <>
      <Badge>{step.kind}</Badge> {step.target}{" "}
      {step.key && <KeyLink job={job} to={{ ...step, key: step.key, function: addressed ? step.target : undefined }} />}
      {step.due && !step.attempts && <span class="muted"> until {time(step.due)}</span>}
    </>
  );
}
