import { Link } from "wouter-preact";
import type { Schemas } from "../api/client";
import { useSummary } from "../api/queries";
import { Meter, Stat, State } from "../components/Figures";
import { Loaded, Panel } from "../components/Panel";
import { Table, type Column } from "../components/Table";
import { bytes, compact, count, percent, rate, sum } from "../format";
import { jobPath, useParam, useTitle } from "../routes";
import { Attention } from "./job/Attention";
import { Deploy } from "./job/Deploy";
import { Problem } from "./job/Problem";

type Summary = Schemas["JobSummary"];

export function Overview() {
  useTitle("Jobs");
  const jobs = useSummary();
  return (
    <>
      <div class="row">
        <h1 class="grow">Jobs</h1>
        <Deploy />
      </div>
      <Loaded query={jobs}>{(list) => (list?.length ? <Jobs jobs={list} /> : <Welcome />)}</Loaded>
    </>
  );
}

const figure = (title: string, value: (job: Summary) => number, format: (n: number) => string): Column<Summary> => ({
  title,
  kind: "number",
  sort: value,
  // Without a sample, 0 means unknown: a stopped job can have any lag.
  cell: (job) => (job.sampledAt || value(job) ? format(value(job)) : "–"),
});

const columns: Column<Summary>[] = [
  {
    title: "Job",
    kind: "wide",
    cell: (job) => (
      <div class="row">
        <Link href={jobPath(job.name)}>
          <strong>{job.name}</strong>
        </Link>
        <span class="muted">
          {job.namespace} · v{job.version}
        </span>
      </div>
    ),
  },
  { title: "State", cell: (job) => <State state={job.state} /> },
  { title: "Busy", sort: (job) => job.busy, cell: (job) => <Meter share={job.busy}>{percent(job.busy)}</Meter> },
  figure("Invocations", (job) => job.invocationRate, rate),
  figure("Output", (job) => job.outRate, rate),
  figure("Lag", (job) => job.lag, compact),
  figure("Failures", (job) => job.failures, compact),
  figure("Restarts", (job) => job.restarts, count),
  figure("State size", (job) => job.stateBytes, bytes),
];

const needsAttention = (job: Summary): boolean => Boolean(job.problem ?? job.attention?.length);
const urgency = (job: Summary): number => (job.problem?.severity === "error" ? 2 : Number(needsAttention(job)));

function Jobs({ jobs }: { jobs: Summary[] }) {
  const [filter, setFilter] = useParam("filter");
  const shown = jobs
    .filter((job) => `${job.name} ${job.namespace} ${job.state}`.toLowerCase().includes(filter.toLowerCase()))
    .sort((a, b) => urgency(b) - urgency(a));
  const problems = jobs.filter(needsAttention).length;
  return (
    <>
      <dl class="stats">
        <Stat
          label="Running"
          value={`${count(jobs.filter((job) => job.state === "running").length)} of ${count(jobs.length)}`}
        />
        <Stat label="Need attention" value={count(problems)} alarm={problems > 0} />
        <Stat label="Invocations" value={rate(sum(jobs, (job) => job.invocationRate))} />
        <Stat label="Lag of running jobs" value={compact(sum(jobs, (job) => job.lag))} />
        <Stat label="Failed invocations" value={rate(sum(jobs, (job) => job.failureRate))} />
        <Stat label="Failed service calls" value={rate(sum(jobs, (job) => job.callFailureRate))} />
      </dl>
      <Panel
        title="All jobs"
        tools={
          <input
            type="search"
            aria-label="Filter jobs"
            placeholder="Name, namespace or state"
            value={filter}
            onInput={(event) => setFilter(event.currentTarget.value)}
          />
        }
      >
        <Table
          rows={shown}
          columns={columns}
          rowKey={(job) => job.name}
          note={(job) =>
            needsAttention(job) && (
              <div class="stack">
                <Problem problem={job.problem} />
                <Attention job={job} />
              </div>
            )
          }
          empty="No job matches the filter"
        />
      </Panel>
    </>
  );
}

function Welcome() {
  return (
    <section class="panel stack welcome">
      <h2>Deploy your first function</h2>
      <div>
        1. Create a project in Go, or add <code>--lang rust</code> or <code>--lang typescript</code>.
        <pre>weir new counter && cd counter</pre>
      </div>
      <div>
        2. Build it and deploy it to this server.<pre>{`export WEIR_SERVER=${location.origin}\nweir deploy`}</pre>
      </div>
      <div>
        3. Send it a message.<pre>weir invoke example/counter ann 3</pre>
      </div>
      <p class="muted">The job will appear on this page.</p>
    </section>
  );
}
