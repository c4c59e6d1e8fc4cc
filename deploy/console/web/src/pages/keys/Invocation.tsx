import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Schemas } from "../../api/client";
import { fromBase64 } from "../../api/keys";
import { Marked, mayShorten } from "../../components/Changes";
import { Badge } from "../../components/Figures";
import { KeyLink, preview } from "../../components/Value";
import { bytes, count, sentence, time } from "../../format";

interface Props {
  job: string;
  invocation: Schemas["Invocation"];
  /** The page that the links to the sender and the receivers open, and the checkpoint that it reads. */
  tab: "key" | "timeline";
  at?: string;
  /** More facts for the header. */
  children?: ComponentChildren;
}

/** One committed invocation, with links to its sender and its receivers. */
export function Invocation({ job, invocation: i, tab, at, children }: Props) {
  const link = (to: { function: string; key: string }) => (
    <>
      {to.function} <KeyLink job={job} to={to} tab={tab} at={at} />
    </>
  );
  return (
    <article class={`panel invocation ${i.downstream ? "downstream" : ""}`}>
      <header>
        <strong title={i.time}>{time(i.time)}</strong>
        {i.downstream ? <span>{link(i)}</span> : <Badge tone="info">{i.source}</Badge>}
        {i.handler && <Badge>{i.handler}</Badge>}
        {i.error && <Badge tone="error">failed</Badge>}
        <span class="muted grow">
          {i.sender && <>from {link(i.sender)} </>}
          {i.origin}
        </span>
        {children}
        {!!i.checkpoint && <span class="muted">checkpoint {count(i.checkpoint)}</span>}
      </header>
      <dl>
        <Line label="Input">
          {i.redacted ? <span class="muted">hidden by omitRequests</span> : <Payload of={i.input} />}
        </Line>
        {i.states
          ?.filter((s) => s.before ?? s.after ?? s.changed)
          .map((s) => (
            <Line label="State">
              <strong>{s.name}</strong>
              {s.entry && (
                <>
                  [<Payload of={s.entry} />]
                </>
              )}{" "}
              {i.redacted ? (
                <span class="muted">changed</span>
              ) : s.changed ? (
                <Change before={s.before} after={s.after} />
              ) : (
                <>
                  <Payload of={s.before} /> <span class="muted">unchanged</span>
                </>
              )}
            </Line>
          ))}
        {i.effects?.map((e) => (
          <Line label={e.kind === "egress" ? "Output" : sentence(e.kind)}>
            {e.value && <Payload of={e.value} />}{" "}
            <span class="muted">
              {e.to && <>to {link(e.to)} </>}
              {[
                e.target && `${e.to ? "handler" : "to"} ${e.target}`,
                e.topic && `topic ${e.topic}`,
                e.token && `token ${e.token}`,
                e.due && `due ${time(e.due)}`,
              ]
                .filter(Boolean)
                .join(", ")}
              {e.key && (
                <>
                  , {e.kind === "egress" && "key"} <Payload of={e.key} />
                </>
              )}
            </span>
          </Line>
        ))}
        {i.logs?.map((log) => (
          <Line label="Log">
            <code>{log.text}</code> <span class="muted">{log.level}</span>
          </Line>
        ))}
        {i.error && (
          <Line label="Error">
            <code class="alarm">{i.error}</code>
          </Line>
        )}
        {!!i.omitted && <Line label="Omitted">{i.omitted} more, over the capture limit</Line>}
      </dl>
    </article>
  );
}

function Change({ before, after }: Partial<Record<"before" | "after", Schemas["Payload"]>>) {
  const [whole, setWhole] = useState(false);
  if (!before?.text || !after?.text)
    return (
      <>
        <del>
          <Payload of={before} />
        </del>{" "}
        →{" "}
        <ins>
          <Payload of={after} />
        </ins>
      </>
    );
  const texts = { before: before.text, after: after.text, whole };
  return (
    <>
      {(before.truncated || after.truncated) && <Badge>start of {bytes(Math.max(before.size, after.size))}</Badge>}
      <code>
        <Marked {...texts} side="before" />
      </code>{" "}
      →{" "}
      <code>
        <Marked {...texts} side="after" />
      </code>
      {mayShorten(after.text) && (
        <button class="quiet" onClick={() => setWhole(!whole)}>
          {whole ? "Show changes" : "Show all"}
        </button>
      )}
    </>
  );
}

function Line({ label, children }: { label: string; children: ComponentChildren }) {
  return (
    <>
      <dt>{label}</dt>
      <dd>{children}</dd>
    </>
  );
}

function Payload({ of }: { of?: Schemas["Payload"] }) {
  if (!of?.size) return <span class="muted">{of ? "empty" : "not set"}</span>;
  if (!of.text && !of.bytes) return <span class="muted">{bytes(of.size)}, not shown</span>;
  return (
    <>
      {of.truncated && <Badge>start of {bytes(of.size)}</Badge>}
      <code>{of.bytes ? preview(fromBase64(of.bytes)) : of.text}</code>
    </>
  );
}
