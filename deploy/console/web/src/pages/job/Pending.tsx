import { RefreshCw } from "lucide-preact";
import { Link } from "wouter-preact";
import { api, type JobProps } from "../../api/client";
import { refresh, useFunctions, useScan, useWorkflowTypes } from "../../api/queries";
import { Badge } from "../../components/Figures";
import { Loaded, Panel } from "../../components/Panel";
import { Select } from "../../components/Select";
import { Table, type Column } from "../../components/Table";
import { KeyLink } from "../../components/Value";
import { count, oneLine, time } from "../../format";
import { jobPath, useParam } from "../../routes";
import { cellText, type Cell } from "../sql/text";

type Row = Record<string, Cell | undefined>;

/** A view of one SQL table. */
interface List {
  title: string;
  table: string;
  select: string;
  order: string;
  hint: string;
  empty: string;
  columns: Column<Row>[];
}

const maxRows = 200;
const text = (cell?: Cell): string => (cell == null ? "" : cellText(cell));
const error = (cell?: Cell) => <span class="alarm">{oneLine(text(cell))}</span>;
const token: Column<Row> = { title: "Token", cell: (r) => <span class="key">{text(r.token)}</span> };
const address = ({ function: type, key }: Row) => ({
  function: text(type),
  key: text(key),
  keyBytes: key && typeof key === "object" && "base64" in key ? key.base64 : undefined,
});

const lists: List[] = [
  {
    title: "Service calls",
    table: "service_calls",
    select: "service, method, path, attempts, last_error, due",
    order: "attempts DESC, due",
    hint: "most failures first",
    empty: "No call is waiting for a result",
    columns: [
      { title: "Service", cell: (r) => text(r.service) },
      { title: "Request", cell: (r) => <span class="key">{`${text(r.method)} ${text(r.path)}`}</span> },
      { title: "Failures", kind: "number", cell: (r) => text(r.attempts) },
      { title: "Last error", kind: "wide", cell: (r) => error(r.last_error) },
      { title: "Attempt due", cell: (r) => time(text(r.due)) },
    ],
  },
  {
    title: "Held replies",
    table: "held_replies",
    select: "token, requests, failure, expires",
    order: "failure IS NULL, expires",
    hint: "failed first",
    empty: "No request is waiting for a reply",
    columns: [
      token,
      { title: "Requests", kind: "number", cell: (r) => text(r.requests) },
      { title: "Failed step", kind: "wide", cell: (r) => error(r.failure) },
      { title: "Expires", cell: (r) => time(text(r.expires)) },
    ],
  },
  {
    title: "Timers",
    table: "timers",
    select: "token, target_function, handler, event_time, due",
    order: "due",
    hint: "earliest first",
    empty: "No timer is set",
    columns: [
      token,
      {
        title: "Target",
        kind: "wide",
        cell: (r) => [r.target_function, r.handler].filter(Boolean).map(text).join("#"),
      },
      {
        title: "Due",
        cell: (r) => (
          <>
            {time(text(r.due))} {!!r.event_time && <Badge>event time</Badge>}
          </>
        ),
      },
    ],
  },
  {
    title: "Waiting messages",
    table: "waiting_messages",
    select: "handler, time",
    order: "time",
    hint: "earliest first",
    empty: "No message is waiting for the watermark of an ordered function",
    columns: [
      { title: "Handler", kind: "wide", cell: (r) => text(r.handler) },
      { title: "Event time", cell: (r) => time(text(r.time)) },
    ],
  },
];

/** The unfinished work of all keys. Each list scans a checkpoint, so none is polled. */
export function Pending({ job }: JobProps) {
  const [type, setType] = useParam("function");
  const types = useFunctions(job).map((f) => [f.type, f.type] as const);
  const hasWorkflows = useWorkflowTypes(job).length > 0;
  return (
    <>
      <div class="row">
        <span class="muted grow">
          What the job's keys are waiting for.{" "}
          {hasWorkflows && <Link href={jobPath(job.name, "workflows")}>See also the workflow runs.</Link>}
        </span>
        <Select label="Function" value={type} options={[["", "All functions"], ...types]} onChange={setType} />
        <button onClick={() => refresh("pending")}>
          <RefreshCw />
          Refresh
        </button>
      </div>
      {lists.map((list) => (
        <Rows key={list.table} job={job.name} type={type} list={list} />
      ))}
    </>
  );
}

function Rows({ job, type, list }: { job: string; type: string; list: List }) {
  // GLOB also matches the remote functions of "namespace/*".
  const where = type && `WHERE function GLOB '${type.replaceAll("'", "''")}'\n`;
  const sql = `SELECT function, key, ${list.select}\nFROM ${list.table}\n${where}ORDER BY ${list.order}`;
  const query = useScan(["pending", job, sql], false, (signal) =>
    api.POST("/v1/jobs/{job}/sql", {
      params: { path: { job } },
      body: { query: `${sql} LIMIT ${maxRows + 1}`, limit: maxRows },
      signal,
    }),
  );
  const { data } = query;
  const rows = data?.rows?.map(
    (row) => Object.fromEntries((data.columns ?? []).map((name, i) => [name, row?.[i]])) as Row,
  );
  const shown = `${data?.truncated ? "The first " : ""}${count(rows?.length ?? 0)}`;
  return (
    <Panel
      title={list.title}
      hint={data && `${shown} as of ${time(query.dataUpdatedAt)}, ${list.hint}`}
      tools={<Link href={jobPath(job, "sql", { query: sql })}>Open in SQL</Link>}
    >
      <Loaded query={query}>
        {() => (
          <Table
            rows={rows}
            pageSize={10}
            empty={list.empty}
            columns={[
              { title: "Function", cell: (r) => text(r.function) },
              { title: "Key", cell: (r) => <KeyLink job={job} to={address(r)} /> },
              ...list.columns,
            ]}
          />
        )}
      </Loaded>
    </Panel>
  );
}
