import { api, type JobProps } from "../../api/client";
import { every, ofJob, usePoll, useSummary } from "../../api/queries";
import { Legend, Meter, Stat, State } from "../../components/Figures";
import { Loaded, Panel } from "../../components/Panel";
import { Table } from "../../components/Table";
import { bytes, compact, count, duration, oneLine, percent, plural, rate, time } from "../../format";
import { runCount, useRuns } from "../workflows/runs";
import { Attention } from "./Attention";
import { Charts } from "./Charts";
import { Graph, loadColors } from "./Graph";
import { Standbys } from "./Standbys";
import { Totals } from "./Totals";

export function Dashboard({ job }: JobProps) {
  const summary = useSummary(job.name);
  const graph = usePoll(["graph", job.name], every.fast, (signal) =>
    api.GET("/v1/jobs/{job}/graph", ofJob(job.name, signal)),
  );
  const paused = useRuns(job, { status: ["paused"], limit: 1 }, every.slow).data;
  const runs = paused?.workflows ?? [];
  const load = (task: number, kind: "busy" | "backpressure") =>
    graph.data?.tasks?.find((t) => t.task === task)?.[kind] ?? 0;
  const meter = (title: string, kind: "busy" | "backpressure") => ({
    title,
    sort: ({ task }: { task: number }) => load(task, kind),
    cell: ({ task }: { task: number }) =>
      graph.data?.seconds ? <Meter share={load(task, kind)}>{percent(load(task, kind))}</Meter> : "–",
  });
  return (
    <>
      <Attention job={job} causes={{ "paused-runs": oneLine(paused?.runs?.[0]?.error ?? "") }} />
      <Loaded query={summary}>
        {(list) =>
          list?.map((s) => (
            <dl class="stats" key={s.name}>
              <Stat
                label="Invocations"
                value={rate(s.invocationRate)}
                note={`${compact(job.invocations)} in this attempt`}
              />
              <Stat label="Lag" value={s.sampledAt ? compact(s.lag) : "–"} note="unread records" />
              <Stat label="Latency" value={s.p99Millis ? duration(s.p99Millis) : "–"} note="p99, arrival to commit" />
              <Stat label="State" value={bytes(job.stateBytes)} note={plural(job.keys, "value")} />
              <Stat
                label="Checkpoint"
                value={count(job.checkpoint)}
                note={job.committedAt && `committed ${time(job.committedAt)}`}
              />
              <Stat
                label="Dead letters"
                value={compact(job.deadLetters)}
                note="to redrive or delete"
                alarm={job.deadLetters > 0}
              />
              {paused && (
                <Stat
                  label="Running workflows"
                  value={compact(runCount(runs, "running"))}
                  note={`${compact(paused.total)} paused`}
                />
              )}
              {!!job.subscriptions && (
                <Stat label="Subscriptions" value={compact(job.subscriptions)} note="open streams" />
              )}
              {!!job.dropped && <Stat label="Dropped" value={compact(job.dropped)} note="at-most-once records" alarm />}
            </dl>
          ))
        }
      </Loaded>
      <Panel title="Dataflow" tools={<Legend items={Object.values(loadColors)} />}>
        <Loaded query={graph}>{(view) => <Graph view={view} runs={runs} />}</Loaded>
      </Panel>
      <Charts job={job} />
      <Totals job={job} />
      <Panel title="Tasks" hint={`Attempt ${job.attempt} · ${plural(job.restarts, "restart")}`}>
        <Table
          rows={job.taskStates}
          pageSize={16}
          empty="No tasks are scheduled"
          columns={[
            { title: "Task", cell: (t) => t.task },
            { title: "State", cell: (t) => <State state={t.state} /> },
            { title: "Since", cell: (t) => time(t.since) },
            {
              title: "TaskManager",
              kind: "wide",
              cell: (t) => (
                <>
                  {t.taskManager} <span class="muted">{t.cause}</span>
                </>
              ),
            },
            meter("Busy", "busy"),
            meter("Backpressure", "backpressure"),
          ]}
        />
      </Panel>
      <Standbys job={job} />
    </>
  );
}
