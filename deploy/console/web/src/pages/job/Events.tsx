import { api, type JobProps, type Schemas } from "../../api/client";
import { every, ofJob, usePoll } from "../../api/queries";
import { Badge, State } from "../../components/Figures";
import { Loaded, Panel } from "../../components/Panel";
import { Table } from "../../components/Table";
import { duration, time } from "../../format";

type JobEvent = Schemas["Event"];

/** Pairs the first failure of each outage with the event after which the job ran again. */
function recoveries(events: JobEvent[]) {
  const found: { failure: JobEvent; end?: JobEvent }[] = [];
  for (const event of events) {
    const open = found[0]?.end ? undefined : found[0];
    if (open && event.state === "running") open.end = event;
    else if (!open && ["failed", "interrupted"].includes(event.kind)) found.unshift({ failure: event });
  }
  return found;
}

export function Events({ job }: JobProps) {
  const query = usePoll(["events", job.name], every.fast, (signal) =>
    api.GET("/v1/jobs/{job}/events", ofJob(job.name, signal)),
  );
  const events = Array.isArray(query.data) ? query.data : [];
  const { restored } = job;
  return (
    <Loaded query={query}>
      {() => (
        <>
          <Panel
            title="Recoveries"
            hint={restored && `Last restore: checkpoint ${restored.checkpoint} in ${duration(restored.millis)}`}
          >
            <Table
              rows={recoveries(events)}
              pageSize={5}
              empty="No failures"
              columns={[
                { title: "Detected", cell: (r) => time(r.failure.time) },
                { title: "Cause", kind: "wide", cell: (r) => r.failure.detail },
                {
                  title: "Outcome",
                  cell: ({ failure, end }) =>
                    end ? (
                      <Badge tone="good">
                        recovered in {duration(Date.parse(end.time) - Date.parse(failure.time))}
                        {failure.kind === "interrupted" && " after the server's return"}
                      </Badge>
                    ) : (
                      <Badge tone="warning">not recovered</Badge>
                    ),
                },
              ]}
            />
          </Panel>
          <Panel title="Events" hint="Newest first">
            <Table
              rows={events.toReversed()}
              empty="No events"
              columns={[
                { title: "Time", cell: (e) => time(e.time) },
                { title: "Event", cell: (e) => <strong>{e.kind}</strong> },
                { title: "Detail", kind: "wide", cell: (e) => e.detail },
                { title: "Job state", cell: (e) => <State state={e.state} /> },
                { title: "Version", kind: "number", cell: (e) => e.version },
                { title: "Attempt", kind: "number", cell: (e) => e.attempt },
              ]}
            />
          </Panel>
        </>
      )}
    </Loaded>
  );
}
