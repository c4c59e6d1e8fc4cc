import { api } from "../../api/client";
import { usePoll } from "../../api/queries";
import { Loaded, Panel } from "../../components/Panel";
import { quote } from "./text";

interface Props {
  job: { name: string; version: number };
  savepoint: string;
  onInsert: (text: string) => void;
  onPreview: (query: string) => void;
}

export function Tables({ job, savepoint, onInsert, onPreview }: Props) {
  const query = usePoll(["tables", job.name, job.version, savepoint], false, (signal) =>
    api.GET("/v1/jobs/{job}/sql/tables", {
      params: { path: { job: job.name }, query: { at: savepoint || undefined } },
      signal,
    }),
  );
  return (
    <Panel title="Tables">
      <Loaded query={query}>
        {({ tables }) =>
          tables?.map((table, i) => (
            <details key={table.name} class="sql-table" open={i === 0}>
              <summary>
                <code>{table.name}</code> <span class="muted">{table.kind}</span>
              </summary>
              <p class="muted">{table.description}</p>
              {table.columns?.map((column) => (
                <button
                  key={column.name}
                  class="quiet"
                  title={column.description}
                  onClick={() => onInsert(quote(column.name))}
                >
                  <code>{column.name}</code> <span class="muted">{column.type}</span>
                </button>
              ))}
              <div class="row">
                <button onClick={() => onPreview(`SELECT * FROM ${quote(table.name)} LIMIT 100`)}>Preview</button>
                <button onClick={() => onInsert(quote(table.name))}>Insert name</button>
              </div>
            </details>
          ))
        }
      </Loaded>
    </Panel>
  );
}
