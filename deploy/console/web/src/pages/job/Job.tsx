import type { ComponentType } from "preact";
import { Link } from "wouter-preact";
import { api, type JobProps } from "../../api/client";
import { every, ofJob, usePoll, useSummary, useWorkflowTypes } from "../../api/queries";
import { State } from "../../components/Figures";
import { Empty, Loaded } from "../../components/Panel";
import { plural } from "../../format";
import { jobPath, useTitle } from "../../routes";
import { Key } from "../keys/Key";
import { Keys } from "../keys/Keys";
import { Timeline } from "../keys/Timeline";
import { Sql } from "../sql/Sql";
import { Run } from "../workflows/Run";
import { Workflows } from "../workflows/Workflows";
import { Actions } from "./Actions";
import { Checkpoints } from "./Checkpoints";
import { Dashboard } from "./Dashboard";
import { DeadLetters } from "./DeadLetters";
import { Events } from "./Events";
import { Logs } from "./Logs";
import { Pending } from "./Pending";
import { Problem } from "./Problem";
import { Shadow } from "./Shadow";
import { Versions } from "./Versions";

/** A page with a parent has no tab of its own. */
const pages: { path: string; title: string; View: ComponentType<JobProps>; parent?: string }[] = [
  { path: "", title: "Overview", View: Dashboard },
  { path: "workflows", title: "Workflows", View: Workflows },
  { path: "run", title: "Run", View: Run, parent: "workflows" },
  { path: "keys", title: "Keys", View: Keys },
  { path: "key", title: "Key", View: Key, parent: "keys" },
  { path: "timeline", title: "Timeline", View: Timeline, parent: "keys" },
  { path: "pending", title: "Pending", View: Pending },
  { path: "sql", title: "SQL", View: Sql },
  { path: "checkpoints", title: "Checkpoints", View: Checkpoints },
  { path: "events", title: "Events", View: Events },
  { path: "logs", title: "Logs", View: Logs },
  { path: "dead-letters", title: "Dead letters", View: DeadLetters },
  { path: "versions", title: "Versions", View: Versions },
  { path: "shadow", title: "Shadow", View: Shadow },
];

export function Job({ name, tab }: { name: string; tab: string }) {
  const query = usePoll(["job", name], every.fast, (signal) => api.GET("/v1/jobs/{job}", ofJob(name, signal)));
  const problem = useSummary(name).data?.[0]?.problem;
  const page = pages.find((p) => p.path === tab);
  useTitle(`${page?.title ?? "Not found"} · ${name}`);
  return (
    <Loaded query={query}>
      {(job) => (
        <>
          <div class="row">
            <div class="row grow">
              <h1>{job.name}</h1>
              <State state={job.state} />
              <span class="muted">
                {job.namespace} · version {job.version} · {plural(job.parallelism, "task")}
                {(job.edition ?? 1) > 1 && ` · edition ${String(job.edition)}`}
              </span>
            </div>
            <Actions job={job} />
          </div>
          <Tabs job={job} current={page?.parent ?? tab} />
          <Problem problem={problem} />
          {page ? <page.View job={job} /> : <Empty title="Page not found" />}
        </>
      )}
    </Loaded>
  );
}

function Tabs({ job, current }: JobProps & { current: string }) {
  const hasWorkflows = useWorkflowTypes(job).length > 0;
  return (
    <nav class="tabs" aria-label="Job">
      {pages
        .filter((p) => !p.parent && (hasWorkflows || p.path !== "workflows"))
        .map((p) => (
          <Link key={p.path} href={jobPath(job.name, p.path)} aria-current={p.path === current && "page"}>
            {p.title}
          </Link>
        ))}
    </nav>
  );
}
