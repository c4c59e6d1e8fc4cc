import { useInfiniteQuery } from "@tanstack/preact-query";
import { useEffect, useState } from "preact/hooks";
import { useLocation } from "wouter-preact";
import { api, unwrap, type JobProps } from "../../api/client";
import { useSpec } from "../../api/queries";
import { field } from "../../components/Action";
import { Loaded, Panel } from "../../components/Panel";
import { KeyLink } from "../../components/Value";
import { percent, plural } from "../../format";
import { jobPath, keyPath, useParam } from "../../routes";

const isWildcard = (type: string): boolean => type.endsWith("/*");

/** Chooses a function. An endpoint for "namespace/*" serves any name, so the user enters one. */
function FunctionFields({ job, selected }: JobProps & { selected: string }) {
  const types = (useSpec(job)?.modules ?? []).flatMap(
    (m) =>
      m.endpoints?.map((e) => e.functions) ??
      (m.description?.functions ?? []).filter((f) => !f.step && !f.workflow).map((f) => f.type),
  );
  const [namespace, name] = selected.split("/");
  const [chosen, choose] = useState(selected);
  const type = [chosen, `${namespace}/*`].find((t) => types.includes(t)) ?? types[0] ?? "";
  return (
    <>
      <select name="function" aria-label="Function" required onChange={(e) => choose(e.currentTarget.value)}>
        {types.map((t) => (
          <option key={t} selected={t === type}>
            {t}
          </option>
        ))}
      </select>
      {isWildcard(type) && (
        <input
          name="name"
          aria-label="Name in place of *"
          placeholder="Name in place of *"
          defaultValue={name === "*" || types.includes(selected) ? "" : name}
          pattern="[^*\/]+"
          title={`For ${type.slice(0, -1)}order, enter order`}
          required
        />
      )}
    </>
  );
}

export function Search({ job }: JobProps) {
  const [, navigate] = useLocation();
  const [selected] = useParam("function");
  const [contains] = useParam("contains");
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const form = new FormData(event.currentTarget as HTMLFormElement, event.submitter);
    const type = field(form, "function").replace(/\*$/, () => field(form, "name").trim()),
      key = field(form, "key");
    navigate(
      form.has("open") && key
        ? keyPath({ job: job.name, function: type, key })
        : jobPath(job.name, "keys", { function: type, contains: key }),
    );
  };
  return (
    <Panel
      title="Find a key"
      hint="Search lists the keys that contain the text. Open key shows one key's state and history."
    >
      <form class="row padded" onSubmit={submit}>
        <FunctionFields key={selected} job={job} selected={selected} />
        <input
          class="grow"
          type="search"
          name="key"
          aria-label="Key"
          placeholder={String.raw`All or part of a key. Write binary keys as "\x00\xff".`}
          defaultValue={contains}
        />
        <button class="primary">Search</button>
        <button name="open" title="Open exactly this key, even if it has no state">
          Open key
        </button>
      </form>
      {selected && !isWildcard(selected) && <Matches job={job.name} type={selected} contains={contains} />}
    </Panel>
  );
}

const pageSize = 48;

function Matches({ job, type, contains }: { job: string; type: string; contains: string }) {
  const query = useInfiniteQuery({
    queryKey: ["search", job, type, contains],
    gcTime: 0,
    initialPageParam: "",
    queryFn: ({ pageParam: cursor, signal }) =>
      unwrap(
        api.GET("/v1/jobs/{job}/keys", {
          params: { path: { job }, query: { function: type, contains, cursor, limit: pageSize } },
          signal,
        }),
      ),
    getNextPageParam: (page) => page.cursor,
  });
  const last = query.data?.pages.at(-1);
  // A request scans for a limited time. Continue until one finds something.
  useEffect(() => {
    if (last?.cursor && !last.keys?.length) void query.fetchNextPage();
  }, [last]);
  return (
    <Loaded query={query}>
      {({ pages }) => {
        const keys = pages.flatMap((page) => page.keys ?? []);
        return (
          <>
            <div class="matches padded">
              {keys.map((key, i) => (
                <KeyLink key={i} job={job} to={{ ...key, function: type }} />
              ))}
            </div>
            <footer>
              <span class="muted grow">
                Found {plural(keys.length, "key")}
                {last?.cursor &&
                  `. Other keys may also contain the text; ${percent(last.progress)} of the state was searched.`}
              </span>
              {query.hasNextPage && (
                <button disabled={query.isFetching} onClick={() => void query.fetchNextPage()}>
                  {query.isFetching ? "Searching…" : "Find more"}
                </button>
              )}
            </footer>
          </>
        );
      }}
    </Loaded>
  );
}
