import { useState } from "preact/hooks";
import { api, functionPath, parseExact, unwrap, type Schemas } from "../../api/client";
import { keyToBase64, visible } from "../../api/keys";
import { useScan } from "../../api/queries";
import { Action, field } from "../../components/Action";
import { Loaded, Notice } from "../../components/Panel";
import { Table } from "../../components/Table";
import { Value } from "../../components/Value";
import { count, plural, sentence, time } from "../../format";
import { reasons, useRestorePoints } from "../job/RestorePoints";
import type { KeyProps } from "./KeyFrame";

type Address = KeyProps["address"];
type Changes = Schemas["KeyChanges"];

async function send(address: Address, at: string, dryRun: boolean, signal?: AbortSignal) {
  const result = await api.POST("/v1/jobs/{job}/key-restores/{namespace}/{function}", {
    params: { path: { job: address.job, ...functionPath(address.function) }, query: { at, dryRun } },
    body: { keyBytes: [keyToBase64(address.key)] },
    parseAs: "text",
    signal,
  });
  const text = result.data ?? "{}";
  const { differences } = parseExact(text) as Changes; // values may hold 64-bit integers
  return { ...result, data: { ...(JSON.parse(text) as Changes), differences } };
}

export function Restore({ job, address }: KeyProps) {
  const points = useRestorePoints(job.name).data?.points ?? [];
  const restore = async (form: FormData) => {
    if (!form.has("previewed")) throw new Error("Select a restore point, and wait for its difference.");
    const { checkpoint, undo, notes } = await unwrap(send(address, field(form, "previewed"), false));
    const message = undo ? `Restored the key. Restore point ${undo} has its previous state.` : "Restored the key";
    return { message: checkpoint ? message : "Nothing was restored", warnings: notes };
  };
  return (
    <Action
      label="Restore"
      namespace={job.namespace}
      title="Restore this key?"
      run={restore}
      unavailable={!points.length && "The job has no restore points"}
      destructive
    >
      <Fields address={address} points={points.toReversed()} />
    </Action>
  );
}

function Fields({ address, points }: { address: Address; points: Schemas["RestorePoint"][] }) {
  const [at, setAt] = useState(`${points[0]?.checkpoint}`);
  const [opened] = useState(Date.now); // the cached difference of an earlier dialog may be out of date
  const plan = useScan<Changes>(["key-restore", address, at, opened], false, (signal) =>
    send(address, at, true, signal),
  );
  return (
    <div class="stack repair">
      <p>
        This replaces the values, maps and lists of <span class="key">{address.key}</span>. Its timers, windows and
        calls stay as they are, and no output is repeated. The job pauses briefly.
      </p>
      <label>
        Restore point
        <select value={at} onChange={(e) => setAt(e.currentTarget.value)}>
          {points.map((p) => (
            <option key={p.checkpoint} value={p.checkpoint}>
              {p.checkpoint}: {time(p.time)}, {reasons[p.reason]}
            </option>
          ))}
        </select>
      </label>
      <Loaded query={plan}>{(changes) => <Difference changes={changes} />}</Loaded>
    </div>
  );
}

const side = (value: unknown) =>
  value === undefined ? (
    <span class="muted">not set</span>
  ) : (
    <Value value={visible(JSON.stringify(value, null, 2), true)} />
  );

function Difference({ changes: { source, added, changed, removed, differences, kept, notes } }: { changes: Changes }) {
  const more = added + changed + removed - (differences?.length ?? 0);
  return (
    <>
      <input type="hidden" name="previewed" value={source} />
      <Table
        rows={differences}
        pageSize={10}
        empty={more ? "The values are too large to show" : "No value would change"}
        columns={[
          { title: "State", cell: (d) => <strong>{visible(d.state)}</strong> },
          { title: "Now", cell: (d) => side(d.before) },
          { title: "After the restore", cell: (d) => side(d.after) },
        ]}
      />
      {more > 0 && <p>{plural(more, "more value")} would change.</p>}
      {kept?.map(({ kind, now, then }) => (
        <p key={kind} class="muted">
          Keeps its {kind}: {count(now)} now, {count(then)} at that point.
        </p>
      ))}
      {notes?.map((note) => (
        <Notice key={note} tone="warning" title={sentence(note)} />
      ))}
    </>
  );
}
