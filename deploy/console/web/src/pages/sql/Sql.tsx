import { useQuery } from "@tanstack/preact-query";
import { Play } from "lucide-preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { api, parseExact, unwrap, type JobProps } from "../../api/client";
import { every, usePoll } from "../../api/queries";
import { Empty, Failure, Panel } from "../../components/Panel";
import { useParam } from "../../routes";
import { Results, type Result } from "./Results";
import { Tables } from "./Tables";
import { errorRange } from "./text";

const rowLimit = 10_000;
/** A longer query is not put in the URL, because a server or proxy could refuse to reload the page. */
const linkLength = 2000;

interface Run {
  query: string;
  savepoint: string;
  id: number;
}

async function execute(job: string, { query, savepoint }: Run, signal: AbortSignal): Promise<Result> {
  const params = { path: { job }, query: { at: savepoint || undefined } };
  const text = await unwrap(
    api.POST("/v1/jobs/{job}/sql", { params, body: { query, limit: rowLimit }, parseAs: "text", signal }),
  );
  return parseExact(text) as Result;
}

/** A link fills in the editor, but does not run the query. */
export function Sql({ job }: JobProps) {
  const [linked, setLinked] = useParam("query");
  const [savepoint, setSavepoint] = useParam("savepoint");
  const [text, setText] = useState(linked);
  const [run, setRun] = useState<Run>();
  const previewed = useRef("");
  const editor = useRef<HTMLTextAreaElement>(null);
  // Replacing the run, or leaving the page, aborts the request and with it the query. A static
  // result is not refreshed after a job action or a reconnect.
  const { data, error, isFetching } = useQuery({
    queryKey: ["sql", job.name, run],
    queryFn: ({ signal }) => (run ? execute(job.name, run, signal) : null),
    enabled: !!run,
    staleTime: "static",
    gcTime: 0,
  });
  const start = (query: string) => {
    if (!query.trim()) return;
    setLinked(query.length <= linkLength ? query : "");
    setRun({ query, savepoint, id: performance.now() });
  };
  const insert = (name: string) => {
    const area = editor.current;
    area?.setRangeText(name, area.selectionStart, area.selectionEnd, "end");
    area?.focus();
    setText(area?.value ?? "");
  };
  useEffect(() => {
    const range = error && run?.query === text && errorRange(text, error.message);
    if (!range) return;
    editor.current?.setSelectionRange(...range);
    editor.current?.focus();
  }, [error]);
  return (
    <div class="columns aside">
      <div class="stack">
        <Panel
          title="Query"
          hint="Read-only, in SQLite's dialect"
          tools={<Source job={job} value={savepoint} onChange={setSavepoint} />}
        >
          <div class="stack padded">
            <textarea
              ref={editor}
              aria-label="SQL"
              aria-invalid={!!error && run?.query === text}
              rows={7}
              spellcheck={false}
              autocapitalize="off"
              placeholder="SELECT * FROM timers LIMIT 100"
              value={text}
              onInput={(event) => setText(event.currentTarget.value)}
              onKeyDown={(event) =>
                event.key === "Enter" && (event.ctrlKey || event.metaKey) && start(event.currentTarget.value)
              }
            />
            <div class="row">
              <button class="primary" disabled={!text.trim()} onClick={() => start(text)}>
                <Play />
                Run
              </button>
              {isFetching && <button onClick={() => setRun(undefined)}>Cancel</button>}
              <span class="muted">Ctrl+Enter or ⌘+Enter</span>
            </div>
          </div>
        </Panel>
        {run && data ? (
          <Results key={run.id} job={job.name} savepoint={run.savepoint} result={data} />
        ) : (
          <Panel title="Results">
            <NoResult error={error} running={isFetching} />
          </Panel>
        )}
      </div>
      <Tables
        job={job}
        savepoint={savepoint}
        onInsert={insert}
        onPreview={(query) => {
          if (!text.trim() || text === previewed.current) setText((previewed.current = query)); // keep the user's own query
          start(query);
        }}
      />
    </div>
  );
}

function NoResult({ error, running }: { error: Error | null; running: boolean }) {
  if (error) return <Failure error={error} />;
  if (!running) return <Empty title="No results yet">Write a query, or preview a table.</Empty>;
  return (
    <p class="empty" aria-busy>
      Running…
    </p>
  );
}

function Source({ job, value, onChange }: JobProps & { value: string; onChange: (savepoint: string) => void }) {
  const all = usePoll(["savepoints"], every.slow, (signal) => api.GET("/v1/savepoints", { signal })).data ?? [];
  const names = all.filter((s) => s.job === job.name && s.state === "complete").map((s) => s.name);
  return (
    <select aria-label="State to query" value={value} onChange={(event) => onChange(event.currentTarget.value)}>
      {[...new Set(["", ...names, value])].map((name) => (
        <option key={name} value={name}>
          {name ? `Savepoint ${name}` : "Latest checkpoint"}
        </option>
      ))}
    </select>
  );
}
