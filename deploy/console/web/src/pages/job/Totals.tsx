import { Link } from "wouter-preact";
import type { JobProps } from "../../api/client";
import { Panel } from "../../components/Panel";
import { Table } from "../../components/Table";
import { count } from "../../format";
import { jobPath } from "../../routes";

/** Totals shows what became of the records of each ingress, as of the last checkpoint. */
export function Totals({ job }: JobProps) {
  const ingresses = Object.entries(job.totals?.ingresses ?? {}).map(([id, totals]) => ({ id, ...totals }));
  const late = Object.entries(job.totals?.late ?? {}).map(([name, dropped]) => ({ name, dropped }));
  const hint = job.totals?.incomplete ? "Without those that an earlier release of Weir read" : "In all attempts";
  return (
    <>
      {ingresses.length > 0 && (
        <Panel title="Records" hint={hint}>
          <Table
            rows={ingresses}
            empty="No records were read"
            columns={[
              { title: "Ingress", kind: "wide", cell: (i) => i.id },
              { title: "Read", kind: "number", cell: (i) => count(i.read) },
              { title: "Delivered", kind: "number", cell: (i) => count(i.delivered) },
              { title: "Filtered", kind: "number", cell: (i) => count(i.filtered) },
              { title: "Skipped", kind: "number", cell: (i) => count(i.skipped) },
              { title: "Failed before delivery", kind: "number", cell: (i) => count(i.deadLettered) },
            ]}
          />
          <p class="padded muted">
            A record on which a function fails counts as delivered. Both kinds of failure become{" "}
            <Link href={jobPath(job.name, "dead-letters")}>dead letters</Link>.
          </p>
        </Panel>
      )}
      {late.length > 0 && (
        <Panel title="Late records" hint="Their windows had expired when they arrived">
          <Table
            rows={late}
            empty="No records were late"
            columns={[
              { title: "Window function", kind: "wide", cell: (w) => w.name },
              { title: "Dropped", kind: "number", cell: (w) => count(w.dropped) },
              {
                title: "Over the limit for recovery",
                kind: "number",
                cell: (w) => count(job.totals?.lateNotKept?.[w.name] ?? 0),
              },
            ]}
          />
        </Panel>
      )}
    </>
  );
}
