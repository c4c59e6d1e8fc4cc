import { Download } from "lucide-preact";
import type { Schemas } from "../../api/client";
import { Notice, Panel } from "../../components/Panel";
import { Table } from "../../components/Table";
import { download, Value } from "../../components/Value";
import { count, duration, plural } from "../../format";
import { cellText, csv, isNumber, type Cell } from "./text";

export type Result = Omit<Schemas["SQLResult"], "rows" | "columns"> & { columns: string[]; rows: Cell[][] };

/** Longer text is shown in a box that scrolls. */
const inlineLength = 200;

function CellView({ cell }: { cell: Cell }) {
  const text = cellText(cell);
  if (cell === null) return <i class="muted">{text}</i>;
  return <div class="sql-cell">{text.length > inlineLength ? <Value value={text} /> : <code>{text}</code>}</div>;
}

export function Results({ job, savepoint, result }: { job: string; savepoint: string; result: Result }) {
  const { columns, rows } = result;
  const source = savepoint ? `savepoint ${savepoint}` : `checkpoint ${count(result.checkpoint)}`;
  // Without a byte order mark, Excel does not read the file as UTF-8.
  const save = () => download(`\uFEFF${csv([columns, ...rows])}`, `${job}.csv`);
  return (
    <Panel
      title="Results"
      hint={`${plural(rows.length, "row")} from ${source}, in ${duration(result.elapsedMillis)}`}
      tools={
        <button onClick={save}>
          <Download />
          Download CSV
        </button>
      }
    >
      {result.truncated && (
        <Notice tone="warning" title={`Only the first ${count(rows.length)} rows are shown and downloaded`}>
          Narrow the query, or run it with <code>weir sql</code>.
        </Notice>
      )}
      {result.warnings?.map((warning) => (
        <Notice key={warning} tone="warning" title={warning} />
      ))}
      <Table
        rows={rows}
        empty="The query returned no rows"
        columns={columns.map((title, i) => ({
          title,
          kind: rows.every((row) => isNumber(row[i] ?? 0)) ? "number" : undefined,
          cell: (row: Cell[]) => <CellView cell={row[i] ?? null} />,
        }))}
      />
    </Panel>
  );
}
