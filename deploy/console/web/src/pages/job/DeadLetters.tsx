import { RefreshCw } from "lucide-preact";
import { useMemo, useState } from "preact/hooks";
import { api, unwrap, type JobProps, type Schemas } from "../../api/client";
import { fromBase64 } from "../../api/keys";
import { ofJob, usePoll } from "../../api/queries";
import { Action } from "../../components/Action";
import { Badge } from "../../components/Figures";
import { Loaded, Panel } from "../../components/Panel";
import { Table } from "../../components/Table";
import { KeyLink, Value } from "../../components/Value";
import { plural, time } from "../../format";

type Letter = Schemas["DeadLetterView"];

async function redrive(job: string, ids?: string[]): Promise<string> {
  const { redriven, failed, skipped, unfit } = await unwrap(
    api.POST("/v1/jobs/{job}:redrive", { ...ofJob(job), body: { ids } }),
  );
  return [
    `Redrove ${plural(redriven, "message")}`,
    failed && `${failed} failed again`,
    skipped && `${skipped} already redriven`,
    unfit && `${unfit} cannot be redriven`,
  ]
    .filter(Boolean)
    .join("; ");
}

export function DeadLetters({ job }: JobProps) {
  // Each request reads the dead-letter topic, so it is not polled.
  const query = usePoll(["dead-letters", job.name], false, (signal) =>
    api.GET("/v1/jobs/{job}/dead-letters", ofJob(job.name, signal)),
  );
  const action = (letter: Letter) =>
    letter.redriven?.through ? (
      <Badge tone="good">redriven</Badge>
    ) : (
      <Action
        label="Redrive"
        namespace={job.namespace}
        title="Redrive this message?"
        run={() => redrive(job.name, [letter.id])}
        unavailable={!letter.function && "The record was never routed to a function"}
      >
        <p>It is sent to {letter.function} again. If it fails, it becomes a new dead letter.</p>
      </Action>
    );
  return (
    <Panel
      title="Dead letters"
      hint={query.data ? `Up to 100, newest first, as of ${time(query.dataUpdatedAt)}` : ""}
      tools={
        <>
          <button onClick={() => void query.refetch()}>
            <RefreshCw />
            Refresh
          </button>
          <Action
            label="Redrive all"
            namespace={job.namespace}
            title="Redrive all dead letters?"
            run={() => redrive(job.name)}
            unavailable={!query.data?.length && "There are no dead letters"}
          >
            <p>
              Every dead letter of {job.name} that has not been redriven is sent to its function again, including those
              not listed here.
            </p>
          </Action>
        </>
      }
    >
      <Loaded query={query}>
        {(letters) => (
          <Table
            rows={letters?.toSorted((a, b) => Date.parse(b.time) - Date.parse(a.time))}
            rowKey={(l) => l.id}
            empty="No dead letters"
            columns={[
              { title: "Time", cell: (l) => time(l.time) },
              { title: "Function", cell: (l) => l.function ?? "–" },
              { title: "Key", cell: (l) => <KeyLink job={job.name} to={l} /> },
              { title: "Cause", kind: "wide", cell: (l) => <Cause letter={l} /> },
              { title: "Attempts", kind: "number", cell: (l) => l.attempts },
              { title: "Action", cell: action },
            ]}
          />
        )}
      </Loaded>
    </Panel>
  );
}

function Cause({ letter }: { letter: Letter }) {
  const [open, setOpen] = useState(false);
  const payload = useMemo(() => open && fromBase64(letter.value ?? ""), [open, letter.value]);
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{letter.cause.slice(0, 200).split("\n")[0]}</summary>
      {payload && (
        <dl class="stack">
          <div>
            <dt>Stack {letter.where && `(${letter.where})`}</dt>
            <dd>
              <Value value={letter.cause} />
            </dd>
          </div>
          <div>
            <dt>Payload {letter.source && `from ${letter.source}`}</dt>
            <dd>
              <Value value={payload} />
            </dd>
          </div>
        </dl>
      )}
    </details>
  );
}
