import { api, unwrap, type JobProps, type Schemas } from "../../api/client";
import { every, ofJob, useScan } from "../../api/queries";
import { Action } from "../../components/Action";
import { Failure, Notice, Panel } from "../../components/Panel";
import { Table, type Column } from "../../components/Table";
import { count, plural, sentence, time } from "../../format";

type Call = Schemas["HeldCall"] | Schemas["EarlierCall"] | Schemas["DecidedCall"];

const callColumns: Column<Call>[] = [
  { title: "Function", cell: (c) => c.function },
  { title: "Key", cell: (c) => c.key },
  { title: "Call", kind: "wide", cell: (c) => [c.service, c.method, c.path].join(" ") },
  { title: "To", cell: (c) => c.to ?? "–" },
  { title: "ID", cell: (c) => c.id },
];

const listed = (shown: unknown[] | null, total: number): string =>
  shown && shown.length < total ? ` The first ${count(shown.length)} are listed.` : "";

async function acknowledge(job: string): Promise<string> {
  await unwrap(api.POST("/v1/jobs/{job}/restore-report/acknowledge", ofJob(job)));
  return `Acknowledged the report of ${job}`;
}

/** What the replay of the job's last restore did differently. It is empty if there was none. */
export function RestoreReport({ job }: JobProps) {
  const { data: report, error } = useScan(["restore-report", job.name], every.slow, (signal) =>
    api.GET("/v1/jobs/{job}/restore-report", ofJob(job.name, signal)),
  );
  if (!report?.restored) {
    return error && job.attention?.some((item) => item.code === "restore-report") ? <Failure error={error} /> : null;
  }
  const { calls, answers } = report;
  const held = calls?.totalHeld ?? 0;
  const action = (
    <Action
      label="Acknowledge"
      namespace={job.namespace}
      title={`Acknowledge the report of ${job.name}?`}
      unavailable={report.replaying ? "The replay has not finished" : held > 0 && "Decide the held calls first"}
      run={() => acknowledge(job.name)}
    >
      <p>The job restarts briefly, its warning ends, and it stops holding further calls.</p>
    </Action>
  );
  return (
    <Panel
      title="Report of the restore"
      hint={`Restored ${time(report.restored)}${report.acknowledged ? `, acknowledged ${time(report.acknowledged)}` : ""}`}
      tools={!report.acknowledged && action}
    >
      {report.replaying && <Notice tone="warning" title="The replay is still running, so the report is incomplete" />}
      {report.gap && (
        <Notice tone="warning" title="The kept input has a gap, so the report lacks its requests and calls" />
      )}
      {!!report.missing && (
        <Notice tone="warning" title={`${plural(report.missing, "input")} omitted or erased, and not replayed`} />
      )}
      {!!calls?.totalHeld && (
        <>
          <Notice tone="warning" title={plural(held, "held call")}>
            Decide them with <code>weir calls list {job.name}</code>.{listed(calls.held, held)}
          </Notice>
          <Table<Schemas["HeldCall"]>
            rows={calls.held}
            pageSize={10}
            empty="None is listed"
            columns={[...callColumns, { title: "Reason", cell: (c) => c.reason }]}
          />
        </>
      )}
      {!!calls?.totalDecided && (
        <>
          <Notice tone="info" title={plural(calls.totalDecided, "decided call")}>
            {listed(calls.decided, calls.totalDecided)}
          </Notice>
          <Table<Schemas["DecidedCall"]>
            rows={calls.decided}
            pageSize={10}
            empty="None is listed"
            columns={[...callColumns, { title: "Decision", cell: (c) => c.action }]}
          />
        </>
      )}
      {!!calls?.totalUnmade && (
        <>
          <Notice
            tone="warning"
            title={`${plural(calls.totalUnmade, "call")} ${calls.unsettled ? "not made yet" : "no longer made"}`}
          >
            {calls.unsettled
              ? "They may still follow a held call, so reverse none yet."
              : "Their effects remain. The state shows one only if you have completed another call with its result."}
            {listed(calls.unmade, calls.totalUnmade)}
          </Notice>
          <Table<Schemas["EarlierCall"]>
            rows={calls.unmade}
            pageSize={10}
            empty="None is listed"
            columns={[
              ...callColumns,
              { title: "Outcome", cell: (c) => c.outcome },
              {
                title: "Instead",
                cell: (c) => c.instead?.map((r) => `${r.path ?? "/"}: ${r.action ?? "held"}`).join(", ") ?? "–",
              },
            ]}
          />
        </>
      )}
      {answers?.map((a) => (
        <ChangedAnswers key={a.kind} answers={a} />
      ))}
      {report.repeatedCalls && <Notice tone="warning" title="Service calls were neither held nor compared" />}
      {!!report.unchecked && (
        <Notice tone="warning" title={`${plural(report.unchecked, "request")} could not be compared`}>
          Weir 0.5.0 kept no answers, so a request that was refused may have succeeded.
        </Notice>
      )}
      <Notice tone="info" title={answers?.length ? "To undo the restore" : "No changed answer was found"}>
        {report.undo ? (
          <>
            <code>
              weir restore {job.name} --at {report.undo}
            </code>{" "}
            prints the plan that undoes the restore.
          </>
        ) : (
          "The job has no restore point with the replaced state."
        )}
      </Notice>
    </Panel>
  );
}

function ChangedAnswers({ answers: a }: { answers: Schemas["ChangedAnswers"] }) {
  return (
    <>
      <Notice tone="warning" title={sentence(a.kind.replaceAll("-", " "))}>
        {plural(a.total, "request")} {a.meaning}.{listed(a.requests, a.total)}
      </Notice>
      <Table
        rows={a.requests}
        pageSize={10}
        empty="None is listed"
        columns={[
          { title: "Time", cell: (q) => time(q.time) },
          { title: "Handler", cell: (q) => q.function + (q.handler ? `#${q.handler}` : "") },
          { title: "Key", kind: "wide", cell: (q) => q.key },
          { title: "Client got", kind: "number", cell: (q) => q.before },
          { title: "Replay", kind: "number", cell: (q) => q.after ?? "–" },
        ]}
      />
    </>
  );
}
