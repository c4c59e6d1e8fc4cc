import type { JobProps } from "../../api/client";
import { State } from "../../components/Figures";
import { Notice, Panel } from "../../components/Panel";
import { Table } from "../../components/Table";
import { bytes, count, duration, sentence } from "../../format";

export function Standbys({ job: { standby } }: JobProps) {
  if (!standby) return null;
  return (
    <Panel title="Standbys" hint={`${standby.ready} of ${standby.wanted} ready`}>
      {standby.problem && <Notice tone="warning" title={sentence(standby.problem)} />}
      <Table
        rows={standby.taskManagers}
        pageSize={16}
        empty="No standbys are placed"
        columns={[
          { title: "TaskManager", cell: (s) => s.taskManager },
          { title: "State", cell: (s) => <State state={s.state} /> },
          { title: "Tasks", kind: "wide", cell: (s) => s.tasks?.join(", ") },
          { title: "Checkpoint", kind: "number", cell: (s) => count(s.checkpoint) },
          { title: "Lag", kind: "number", cell: (s) => duration(s.lagMillis) },
          { title: "Memory", kind: "number", cell: (s) => bytes(s.bytes) },
        ]}
      />
    </Panel>
  );
}
