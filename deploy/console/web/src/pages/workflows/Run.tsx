import { Link, Redirect } from "wouter-preact";
import { api, type JobProps, type Schemas } from "../../api/client";
import { every, useScan } from "../../api/queries";
import { Stat } from "../../components/Figures";
import { Empty, Loaded, Notice, Panel } from "../../components/Panel";
import { Table } from "../../components/Table";
import { bytes, count, duration, plural, time } from "../../format";
import { jobPath, keyPath, useParam } from "../../routes";
import { Invoke } from "../keys/Invoke";
import type { KeyProps } from "../keys/KeyFrame";
import { RunActions } from "./RunActions";
import { isFinished, RunStatus } from "./runs";
import { Payload, Steps } from "./Steps";

type Detail = Schemas["WorkflowRunDetail"];

export function Run({ job }: JobProps) {
  const address = { job: job.name, function: useParam("function")[0], key: useParam("key")[0] };
  if (!address.function || !address.key) return <Redirect href={jobPath(job.name, "workflows")} replace />;
  return <Page key={keyPath(address)} job={job} address={address} />;
}

function Page({ job, address }: KeyProps) {
  const workflow = address.function;
  const query = useScan<{ run?: Detail; now: number }>(["key", address, "run"], every.fast, async (signal) => {
    const params = { path: { job: job.name }, query: { workflow, key: address.key } };
    const result = await api.GET("/v1/jobs/{job}/workflows/run", { params, signal });
    // Durations use the server's clock, because the browser's may differ.
    const data = { run: result.data, now: Date.parse(result.response.headers.get("Date") ?? "") || Date.now() };
    return result.error?.type === "workflow-not-found" ? { data, response: new Response() } : { ...result, data };
  });
  const run = query.data?.run;
  return (
    <>
      <div class="row">
        <Link href={jobPath(job.name, "workflows", { workflow })}>{workflow}</Link>
        <span class="muted">›</span>
        <h2 class="key">{address.key}</h2>
        <span class="grow">{run && <RunStatus run={run} />}</span>
        {run && <RunActions job={job} address={address} run={run} />}
      </div>
      <Loaded query={query}>
        {({ now }) =>
          run && run.status !== "pending" ? (
            <Started job={job.name} run={run} now={now} />
          ) : (
            <div class="columns aside">
              <div class="panel">
                <Empty title="No run has this key">It has not started, or it has finished and expired.</Empty>
              </div>
              <Invoke job={job} address={address} />
            </div>
          )
        }
      </Loaded>
      {!!run?.signals?.length && (
        <Panel title="Buffered signals" hint="No step has received them">
          <Table
            rows={run.signals}
            pageSize={10}
            empty="No signals"
            columns={[
              { title: "Arrived", cell: (s) => time(s.time) },
              { title: "Name", cell: (s) => s.name },
              { title: "Value", kind: "wide", cell: (s) => <Payload of={s.value} /> },
            ]}
          />
        </Panel>
      )}
    </>
  );
}

const errorTitles: Partial<Record<Detail["status"], string>> = {
  paused: "The run is paused. Fix the cause, then resume it.",
  running: "The run's code failed and will be retried",
  failed: "The run failed",
};

/** The server's text for a cancellation without a reason. */
const defaultReason = "the run was cancelled";

function Started({ job, run, now }: { job: string; run: Detail; now: number }) {
  const start = Date.parse(run.started);
  const end = Math.max(Date.parse(run.updated), isFinished(run) ? 0 : now);
  const reason = run.cancelReason ?? run.error;
  return (
    <>
      {(run.cancelReason || run.status === "cancelled") && (
        <Notice
          tone="info"
          title={run.status === "cancelled" ? "The run was cancelled" : "The run was asked to cancel"}
        >
          {reason !== defaultReason && reason}
        </Notice>
      )}
      {!!run.conflictingStarts && (
        <Notice tone="warning" title={`Ignored ${plural(run.conflictingStarts, "later start")} with a different input`}>
          A key has one run. Give each run its own key.
        </Notice>
      )}
      {run.error && run.status !== "cancelled" && (
        <Notice tone="error" title={errorTitles[run.status] ?? run.status}>
          <code>
            {run.error}
            {run.where && !run.error.includes(run.where) && `\nin ${run.where}`}
          </code>
        </Notice>
      )}
      <dl class="stats">
        <Stat
          label="Started"
          value={time(start)}
          note={`workflow version ${run.version}${run.generation ? `, continued ${plural(run.generation, "time")}` : ""}`}
        />
        <Stat
          label="Duration"
          value={duration(end - start)}
          note={`${isFinished(run) ? "ended" : "last change"} ${time(run.updated)}`}
        />
        <Stat
          label="Steps"
          value={count(run.stepCount)}
          note={`${bytes(run.journalBytes)} of journal${run.resets ? `, reset ${plural(run.resets, "time")}` : ""}`}
        />
      </dl>
      <div class="columns even">
        <Panel title="Input">
          <div class="padded">
            <Payload of={run.input} />
          </div>
        </Panel>
        <Panel title="Result">
          <div class="padded">
            {run.status === "completed" ? <Payload of={run.result} /> : <span class="muted">none</span>}
          </div>
        </Panel>
      </div>
      <Steps job={job} steps={run.steps ?? []} end={end} />
    </>
  );
}
