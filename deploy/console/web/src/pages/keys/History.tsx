import { Link } from "wouter-preact";
import { api, type Address, type Schemas } from "../../api/client";
import { useScan } from "../../api/queries";
import { Badge } from "../../components/Figures";
import { Empty, Loaded, Notice, Panel } from "../../components/Panel";
import { plural, sentence, time } from "../../format";
import { keyPath } from "../../routes";
import { Invocation } from "./Invocation";

interface Props {
  address: Address;
  /** The restore point to read, or "" for the latest checkpoint. */
  at: string;
}

/** A key's recorded invocations, newest first. Reading them needs no running job. */
export function History({ address, at }: Props) {
  const { job, ...key } = address;
  const query = useScan<Schemas["KeyHistory"]>(["key", address, "history", at], false, (signal) =>
    api.GET("/v1/jobs/{job}/key-history", {
      params: { path: { job }, query: { ...key, at: at || undefined } },
      signal,
    }),
  );
  const since = query.data?.completeSince;
  const completeness = since ? `Complete since ${time(since)}.` : "The latest invocations may be missing.";
  return (
    <Panel
      title="History"
      hint={query.data?.entries?.length ? `Newest first. ${completeness}` : ""}
      tools={at && <Link href={keyPath(address)}>Back to the present</Link>}
    >
      <Loaded query={query}>
        {(history) => (
          <div class="stack padded">
            {at && (
              <Notice tone="warning" title={`This is the history in checkpoint ${history.checkpoint}`}>
                Links to other keys open the same checkpoint.
              </Notice>
            )}
            <Availability history={history} />
            {history.entries?.toReversed().map((entry) => (
              <Entry address={address} at={at} entry={entry} />
            ))}
          </div>
        )}
      </Loaded>
    </Panel>
  );
}

/** Explains why entries or their values are absent. */
function Availability({ history }: { history: Schemas["KeyHistory"] }) {
  const { recording, setup, unsupported, valuesHidden, entries } = history;
  if (unsupported) return <p class="muted">{sentence(unsupported)}</p>;
  return (
    <>
      {setup && (
        <>
          <p class="muted">
            History is off for {history.function}. To keep each key's last invocations, add these lines to module.yaml
            and deploy the job.
          </p>
          <div class="value">
            <pre>{setup}</pre>
          </div>
        </>
      )}
      {recording && !entries?.length && (
        <Empty title="No entries">Nothing has been recorded for this key, or its entries have expired.</Empty>
      )}
      {valuesHidden && !!entries?.length && (
        <Notice tone="info" title="Values are hidden">
          You need the role deployer to see inputs, values, logs and error text.
        </Notice>
      )}
    </>
  );
}

function Entry({ address, at, entry: e }: Props & { entry: Schemas["HistoryEntry"] }) {
  if (!e.invocation)
    return (
      <Notice
        tone={e.kind === "gap" ? "warning" : "info"}
        title={`${time(e.time)} · ${sentence(e.kind.replace("-", " "))}`}
      >
        {sentence(e.text ?? "")}{" "}
        {!!e.undo && (
          <Link href={keyPath(address, "key", `${e.undo}`)}>Show the history at restore point {e.undo}</Link>
        )}
      </Notice>
    );
  return (
    <Invocation job={address.job} invocation={{ ...e.invocation, time: e.time }} tab="key" at={at}>
      {e.outcome === "refused" && <Badge tone="warning">refused</Badge>}
      {!!e.count && e.count > 1 && (
        <Badge tone="error">
          {plural(e.count, "failed attempt")}
          {e.lastTime && `, last at ${time(e.lastTime)}`}
        </Badge>
      )}
      {e.cut && <Badge tone="warning">cut at the size limit</Badge>}
      {e.replayed && <Badge tone="warning">replayed</Badge>}
      {!!e.version && <span class="muted">version {e.version}</span>}
    </Invocation>
  );
}
