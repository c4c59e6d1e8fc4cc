import { api, unwrap, type Schemas } from "../../api/client";
import { usePoll } from "../../api/queries";
import { Action, field } from "../../components/Action";
import { Badge } from "../../components/Figures";
import { Loaded, Panel } from "../../components/Panel";
import { Table } from "../../components/Table";
import { KeyLink } from "../../components/Value";
import { count, time } from "../../format";
import type { KeyProps } from "./KeyFrame";

type Timer = Schemas["PendingItem"];

/** Formats a time for a datetime-local input. */
function localInput(at: string): string {
  const date = new Date(at);
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}

export function Timers({ job, address }: KeyProps) {
  const query = { function: address.function, key: address.key };
  const timers = usePoll(["key", address, "timers"], false, (signal) =>
    api.GET("/v1/jobs/{job}/timers", { params: { path: { job: job.name }, query }, signal }),
  );
  const edits = ({ id, due, eventTime }: Timer) => {
    if (!id) return null;
    const route = "/v1/jobs/{job}/timers/{id}",
      params = { path: { job: job.name, id }, query };
    const move = (form: FormData) =>
      unwrap(api.PUT(route, { params, body: { due: new Date(field(form, "due")).toISOString() } })).then(
        () => "Rescheduled the timer",
      );
    const remove = () => unwrap(api.DELETE(route, { params })).then(() => "Deleted the timer");
    return (
      <div class="row">
        <Action
          label="Reschedule"
          namespace={job.namespace}
          title="Reschedule the timer"
          run={move}
          unavailable={eventTime && "Event-time timers cannot be rescheduled"}
        >
          <label>
            Due, in your time zone
            <input name="due" type="datetime-local" step={1} defaultValue={localInput(due)} required />
          </label>
        </Action>
        <Action label="Delete" namespace={job.namespace} title="Delete the timer?" run={remove} destructive>
          <p>Its message will not be delivered. This cannot be undone.</p>
        </Action>
      </div>
    );
  };
  const target = (t: Timer) =>
    t.call ? (
      <>
        {t.call.service}{" "}
        <code>
          {t.call.method} {t.call.path}
        </code>{" "}
        <span class="alarm">{t.call.lastError}</span>
      </>
    ) : (
      <>
        {t.function} <KeyLink job={job.name} to={t} />
      </>
    );
  const { total = 0, items } = timers.data ?? {};
  return (
    <Panel
      title="Timers and calls"
      hint={items && total > items.length ? `The earliest ${items.length} of ${count(total)}` : ""}
    >
      <Loaded query={timers}>
        {() => (
          <Table
            rows={items}
            rowKey={(t) => t.id ?? t.token ?? `${t.due} ${items?.indexOf(t)}`}
            pageSize={10}
            empty="Nothing is pending"
            columns={[
              {
                title: "Due",
                cell: (t) => (
                  <>
                    {time(t.due)} {t.eventTime && <Badge>{t.waiting ? "waiting message" : "event time"}</Badge>}
                  </>
                ),
              },
              { title: "Token", cell: (t) => <span class="key">{t.token}</span> },
              { title: "Target", kind: "wide", cell: target },
              { title: "Actions", cell: edits },
            ]}
          />
        )}
      </Loaded>
    </Panel>
  );
}
