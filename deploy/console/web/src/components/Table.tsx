import { Fragment, type ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { count } from "../format";
import { Empty } from "./Panel";

export interface Column<T> {
  title: string;
  cell: (row: T, page: T[]) => ComponentChildren;
  /** A "number" is aligned right. A "wide" column takes the remaining width and wraps. */
  kind?: "number" | "wide";
  /** Makes the column sortable, with the highest value first. */
  sort?: (row: T) => number;
}

interface Props<T> {
  rows: T[] | null | undefined;
  columns: Column<T>[];
  empty: string;
  /** Required if cells have state, such as an open dialog, which must stay with its row. */
  rowKey?: (row: T) => string | number;
  /** Content below a row, across all columns. */
  note?: (row: T) => ComponentChildren;
  pageSize?: number;
}

/** A table that renders one page of its rows. */
export function Table<T>({ rows, columns, empty, rowKey, note, pageSize = 50 }: Props<T>) {
  const [wantedPage, setPage] = useState(0);
  const [sortedBy, setSortedBy] = useState<string>();
  if (!rows?.length) return <Empty title={empty} />;
  const sort = columns.find((c) => c.title === sortedBy)?.sort;
  const lastPage = Math.ceil(rows.length / pageSize) - 1;
  const page = Math.min(wantedPage, lastPage);
  const first = page * pageSize;
  const shown = (sort ? rows.toSorted((a, b) => sort(b) - sort(a)) : rows).slice(first, first + pageSize);
  const toggleSort = (title: string) => {
    setSortedBy(title === sortedBy ? undefined : title);
    setPage(0);
  };
  return (
    <>
      <div class="scroll">
        <table>
          <thead>
            <tr>
              {columns.map((c, column) => (
                <th key={column} scope="col" class={c.kind} aria-sort={c.title === sortedBy ? "descending" : undefined}>
                  {c.sort ? <button onClick={() => toggleSort(c.title)}>{c.title}</button> : c.title}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {shown.map((row, i) => (
              <Fragment key={rowKey?.(row) ?? i}>
                <tr>
                  {columns.map((c, column) => (
                    <td key={column} class={c.kind}>
                      {c.cell(row, shown)}
                    </td>
                  ))}
                </tr>
                {note?.(row) && (
                  <tr class="note">
                    <td colSpan={columns.length}>{note(row)}</td>
                  </tr>
                )}
              </Fragment>
            ))}
          </tbody>
        </table>
      </div>
      {lastPage > 0 && (
        <footer>
          <span class="muted grow">
            {count(first + 1)}–{count(first + shown.length)} of {count(rows.length)}
          </span>
          <button disabled={page === 0} onClick={() => setPage(page - 1)}>
            Previous
          </button>
          <button disabled={page === lastPage} onClick={() => setPage(page + 1)}>
            Next
          </button>
        </footer>
      )}
    </>
  );
}
