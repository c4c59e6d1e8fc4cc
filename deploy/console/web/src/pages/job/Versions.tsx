import type { JobProps } from "../../api/client";
import { useVersions } from "../../api/queries";
import { Badge } from "../../components/Figures";
import { Loaded, Panel } from "../../components/Panel";
import { Table } from "../../components/Table";
import { Value } from "../../components/Value";
import { time } from "../../format";

export function Versions({ job }: JobProps) {
  return (
    <Panel title="Versions">
      <Loaded query={useVersions(job)}>
        {(versions) => (
          <Table
            rows={versions?.toSorted((a, b) => b.version - a.version)}
            rowKey={(v) => v.version}
            empty="No versions"
            columns={[
              {
                title: "Version",
                cell: (v) => (
                  <div class="row">
                    <strong>{v.version}</strong>
                    {v.current && <Badge tone="good">current</Badge>}
                  </div>
                ),
              },
              { title: "Deployed", cell: (v) => time(v.createdAt) },
              { title: "Tasks", kind: "number", cell: (v) => v.spec.parallelism },
              {
                title: "Modules",
                cell: (v) =>
                  v.spec.modules?.map((m, i) => (
                    <div key={i}>
                      <span class="key" title={m.digest}>
                        {m.digest?.slice(0, 19) ?? "remote"}
                      </span>
                    </div>
                  )),
              },
              {
                title: "Settings",
                kind: "wide",
                cell: (v) => (
                  <details>
                    <summary>Specification</summary>
                    <Value value={JSON.stringify(v.spec, null, 2)} />
                  </details>
                ),
              },
            ]}
          />
        )}
      </Loaded>
    </Panel>
  );
}
