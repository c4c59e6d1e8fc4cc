import { RefreshCw } from "lucide-preact";
import { api, functionPath, parseExact, rawBody, unwrap, type JobProps, type Schemas } from "../../api/client";
import { refresh, useFunctions, usePoll } from "../../api/queries";
import { Action, field } from "../../components/Action";
import { Loaded, Panel } from "../../components/Panel";
import { Table } from "../../components/Table";
import { Value } from "../../components/Value";
import { time } from "../../format";
import { useParam } from "../../routes";
import { History } from "./History";
import { KeyFrame, type KeyProps } from "./KeyFrame";
import { Restore } from "./Restore";
import { Timers } from "./Timers";

export function Key({ job }: JobProps) {
  const [at] = useParam("at");
  return (
    <KeyFrame job={job}>
      {(address) => (
        <>
          {!at && <States job={job} address={address} />}
          {!at && <Timers job={job} address={address} />}
          <History key={at} address={address} at={at} />
        </>
      )}
    </KeyFrame>
  );
}

const route = "/v1/jobs/{job}/state/{namespace}/{function}/{key}";
const maxEditLength = 1 << 20;

/** A state, with its value as JSON unless it is absent. */
interface Row {
  name: string;
  type: string;
  json?: string;
  /** Set for a window state: a description, or the declaration if the key has no state. */
  windows?: string | object | null;
}

// The key is in the query, because browsers remove "." and ".." from paths.
const parameters = (
  { job, function: type, key }: KeyProps["address"],
  query: { state?: string; consistency?: "committed" },
) => ({
  path: { job, ...functionPath(type), key: "-" },
  query: { key, ...query },
});

function parseRows(text: string): Row[] {
  const { states } = parseExact(text) as Schemas["StateView"];
  return (states ?? []).map(({ name, type, present, value, windows }) => ({
    name,
    type: windows ?? type,
    windows,
    json: present ? JSON.stringify(value ?? null, null, 2) : undefined,
  }));
}

function States({ job, address }: KeyProps) {
  const declared = useFunctions(job).find((f) => f.type === address.function)?.states;
  const consistency = job.state === "running" ? undefined : "committed";
  // Values can be large, so they are not polled.
  const query = usePoll(["key", address, "state"], false, async (signal) => {
    const result = await api.GET(route, { params: parameters(address, { consistency }), parseAs: "text", signal });
    if (result.error?.type === "unknown-key") return { data: [], response: new Response() };
    return { ...result, data: result.data ? parseRows(result.data) : [] };
  });

  return (
    <Panel
      title="State"
      hint={query.data ? `As of ${time(query.dataUpdatedAt)}` : ""}
      tools={
        <>
          <Restore job={job} address={address} />
          <button onClick={() => refresh("key", address)}>
            <RefreshCw />
            Refresh
          </button>
        </>
      }
    >
      <Loaded query={query}>
        {(rows) => (
          <Table<Row>
            rows={rows.length ? rows : declared}
            rowKey={(row) => row.name}
            empty="The key has no state"
            columns={[
              { title: "Name", cell: (row) => <strong>{row.name}</strong> },
              { title: "Type", cell: (row) => <span class="muted">{row.type}</span> },
              {
                title: "Value",
                kind: "wide",
                cell: (row) =>
                  row.json === undefined ? (
                    <span class="muted">{row.windows ? "no open windows" : "not set"}</span>
                  ) : (
                    <Value value={row.json} />
                  ),
              },
              { title: "Actions", cell: (row) => <Edits job={job} address={address} row={row} /> },
            ]}
          />
        )}
      </Loaded>
    </Panel>
  );
}

function Edits({ job, address, row: { name, type, json, windows } }: KeyProps & { row: Row }) {
  if (windows) return <span class="muted">Windows cannot be edited</span>;
  const params = parameters(address, { state: name });
  const set = async (form: FormData) => {
    await unwrap(
      api.PUT(route, { params, ...rawBody(JSON.stringify(parseExact(field(form, "value"))), "application/json") }),
    );
    return `Set ${name}`;
  };
  const remove = () => unwrap(api.DELETE(route, { params })).then(() => `Deleted ${name}`);
  const readOnly = /^(map|list|broadcast|operator)\b/.test(type)
    ? "Maps and lists cannot be edited"
    : (json?.length ?? 0) > maxEditLength && "Values over 1 MiB cannot be edited";
  return (
    <div class="row">
      <Action
        label="Edit"
        confirm="Save"
        namespace={job.namespace}
        title={`Edit ${name}`}
        run={set}
        unavailable={readOnly}
      >
        <p>
          This replaces the value for <span class="key">{address.key}</span>, including any change since it was read.
          The function is not invoked.
        </p>
        <label>
          Value as JSON (bytes are a base64 string)
          <textarea name="value" rows={8} spellcheck={false} defaultValue={json} required />
        </label>
      </Action>
      <Action
        label="Delete"
        namespace={job.namespace}
        title={`Delete ${name}?`}
        run={remove}
        unavailable={json === undefined && "The state is not set"}
        destructive
      >
        <p>
          The value for <span class="key">{address.key}</span> is deleted. This cannot be undone.
        </p>
      </Action>
    </div>
  );
}
