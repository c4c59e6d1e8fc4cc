import { useState } from "preact/hooks";
import { Link, useLocation } from "wouter-preact";
import type { JobProps } from "../../api/client";
import { every, useSpec, useWorkflowTypes } from "../../api/queries";
import { field } from "../../components/Action";
import { Empty, Loaded, Panel } from "../../components/Panel";
import { Select } from "../../components/Select";
import { Table, type Column } from "../../components/Table";
import { KeyLink } from "../../components/Value";
import { count, oneLine, plural, sentence, time } from "../../format";
import { jobPath, keyPath, useParam } from "../../routes";
import { Repair } from "./Repair";
import { ResumeAll } from "./RunActions";
import { runCount, RunStatus, StepLabel, useRuns, type Counts, type Run } from "./runs";

const pageSize = 50;
const shownPaused = 5;
const shownWaits = 3;
const statuses: Run["status"][] = ["running", "paused", "pending", "completed", "failed", "cancelled"];
const statusesOf = (status: string) => (status === "all" ? undefined : [status || "unfinished"]);

export function Workflows({ job }: JobProps) {
  const types = useWorkflowTypes(job);
  const paused = useRuns(job, { status: ["paused"], limit: shownPaused }, every.sample);
  const filter = { workflow: useParam("workflow")[0], status: useParam("status")[0], prefix: useParam("prefix")[0] };
  if (useSpec(job) && !types.length) return <Empty title="The job has no workflows" />;
  return (
    <>
      <Loaded query={paused}>
        {({ total, runs, workflows }) => (
          <>
            {total > 0 && !Object.values(filter).some(Boolean) && (
              <div class="attention">
                <Panel
                  title="Paused runs"
                  hint="They keep their progress. Fix the cause, then resume them."
                  tools={
                    total > shownPaused && (
                      <Link href={jobPath(job.name, "workflows", { status: "paused" })}>Show all {count(total)}</Link>
                    )
                  }
                >
                  <Table rows={runs} columns={columns(job.name, "Cause")} empty="No run is paused" />
                </Panel>
              </div>
            )}
            <WorkflowCounts job={job} counts={workflows ?? []} />
          </>
        )}
      </Loaded>
      <Panel
        title="Runs"
        hint="Newest first"
        tools={
          <>
            <Filters job={job.name} types={types} />
            <Repair job={job} runs={{ ...filter, status: statusesOf(filter.status), all: true }} />
          </>
        }
      >
        <Pages key={JSON.stringify(filter)} job={job} {...filter} />
      </Panel>
    </>
  );
}

function WorkflowCounts({ job, counts }: JobProps & { counts: Counts }) {
  const column = (status: Run["status"]): Column<Counts[number]> => ({
    title: sentence(status),
    kind: "number",
    cell: ({ workflow, runs }) =>
      runs[status] ? (
        <Link class={status === "paused" ? "alarm" : ""} href={jobPath(job.name, "workflows", { workflow, status })}>
          {count(runs[status])}
        </Link>
      ) : (
        <span class="muted">0</span>
      ),
  });
  return (
    <Panel title="Workflows" hint="Finished runs are counted until they expire">
      <Table
        rows={counts}
        rowKey={(c) => c.workflow}
        pageSize={10}
        empty="The job has no checkpoint with workflows yet"
        columns={[
          {
            title: "Workflow",
            kind: "wide",
            cell: ({ workflow }) => <Link href={jobPath(job.name, "workflows", { workflow })}>{workflow}</Link>,
          },
          ...statuses.map(column),
          {
            title: "Action",
            cell: (c) => <ResumeAll job={job} workflow={c.workflow} paused={runCount([c], "paused")} />,
          },
        ]}
      />
    </Panel>
  );
}

function Filters({ job, types }: { job: string; types: string[] }) {
  const [, navigate] = useLocation();
  const [workflow, setWorkflow] = useParam("workflow");
  const [status, setStatus] = useParam("status");
  const [prefix, setPrefix] = useParam("prefix");
  const type = workflow || (types.length === 1 && types[0]);
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const form = new FormData(event.currentTarget as HTMLFormElement, event.submitter);
    const key = field(form, "key");
    if (form.has("open") && type && key) navigate(keyPath({ job, function: type, key }, "run"));
    else setPrefix(key);
  };
  return (
    <form class="row" onSubmit={submit}>
      <Select
        label="Workflow"
        value={workflow}
        onChange={setWorkflow}
        options={[["", "All workflows"], ...types.map((t) => [t, t] as const)]}
      />
      <Select
        label="Status"
        value={status}
        onChange={setStatus}
        options={[["", "Unfinished"], ["all", "Any status"], ...statuses.map((s) => [s, sentence(s)] as const)]}
      />
      <input
        key={prefix}
        type="search"
        name="key"
        aria-label="Key"
        placeholder="A key, or its start"
        defaultValue={prefix}
      />
      <button>Search</button>
      <button
        name="open"
        disabled={!type}
        title={type ? "Open or start the run with this key" : "Select a workflow first"}
      >
        Open run
      </button>
    </form>
  );
}

function Pages({ job, workflow, status, prefix }: JobProps & Record<"workflow" | "status" | "prefix", string>) {
  const [cursors, setCursors] = useState<string[]>([]);
  const query = useRuns(job, {
    workflow,
    prefix,
    status: statusesOf(status),
    cursor: cursors.at(-1),
    limit: pageSize,
  });
  return (
    <Loaded query={query}>
      {({ runs, total, cursor }) => (
        <>
          <Table
            rows={runs}
            pageSize={pageSize}
            columns={columns(job.name, ["paused", "failed"].includes(status) ? "Cause" : "Waiting for")}
            empty={`No ${status === "all" ? "" : status || "unfinished"} runs${prefix && " match the key"}`}
          />
          <footer>
            <span class="muted grow">
              {plural(total, "run")}
              {cursors.length > 0 && `, page ${cursors.length + 1}`}
            </span>
            <button disabled={!cursors.length} onClick={() => setCursors(cursors.slice(0, -1))}>
              Previous
            </button>
            <button disabled={!cursor} onClick={() => setCursors([...cursors, cursor!])}>
              Next
            </button>
          </footer>
        </>
      )}
    </Loaded>
  );
}

const columns = (job: string, detail: string): Column<Run>[] => [
  { title: "Key", cell: (run) => <KeyLink job={job} to={{ ...run, function: run.workflow }} tab="run" /> },
  {
    title: "Workflow",
    cell: (run) => (
      <>
        {run.workflow} {run.version > 0 && <span class="muted">v{run.version}</span>}
      </>
    ),
  },
  { title: "Status", cell: (run) => <RunStatus run={run} /> },
  { title: detail, kind: "wide", cell: (run) => <Waits job={job} run={run} /> },
  { title: "Steps", kind: "number", cell: (run) => count(run.stepCount) },
  { title: "Started", cell: (run) => time(run.started) },
  { title: "Updated", cell: (run) => time(run.updated) },
];

function Waits({ job, run }: { job: string; run: Run }) {
  if (run.error) return <span class="alarm">{oneLine(run.error)}</span>;
  if (run.status === "pending") return <span class="muted">its start; it has only received signals</span>;
  const steps = run.waiting ?? [];
  return (
    <div class="waits">
      {steps.slice(0, shownWaits).map((step) => (
        <span key={step.number}>
          <StepLabel job={job} step={step} /> <span class="alarm">{oneLine(step.error ?? "")}</span>
        </span>
      ))}
      {steps.length > shownWaits && <span class="muted">and more</span>}
    </div>
  );
}
