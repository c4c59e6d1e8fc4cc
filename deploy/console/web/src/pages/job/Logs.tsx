import { useState } from "preact/hooks";
import { api, type JobProps } from "../../api/client";
import { every, ofJob, usePoll } from "../../api/queries";
import { Badge } from "../../components/Figures";
import { Loaded, Panel, type Tone } from "../../components/Panel";
import { Table } from "../../components/Table";
import { KeyLink } from "../../components/Value";
import { time } from "../../format";
import { useParam } from "../../routes";

/** One line of the response, which the OpenAPI document describes only as text. */
interface Line {
  time: string;
  level: string;
  function?: string;
  key?: string;
  text: string;
}

const tones: Record<string, Tone> = { warn: "warning", error: "error" };
const parse = (text: string): Line[] =>
  text
    .split("\n")
    .filter(Boolean)
    .map((line) => JSON.parse(line) as Line)
    .reverse();

export function Logs({ job }: JobProps) {
  const [filter, setFilter] = useParam("filter");
  const [following, setFollowing] = useState(true);
  const query = usePoll(["logs", job.name], following && every.fast, async (signal) => {
    const result = await api.GET("/v1/jobs/{job}/logs", { ...ofJob(job.name, signal), parseAs: "text" });
    return { ...result, data: parse(result.data ?? "") };
  });
  const matches = (line: Line) =>
    [line.level, line.function, line.key, line.text].join(" ").toLowerCase().includes(filter.toLowerCase());
  return (
    <Panel
      title="Function logs"
      hint="Newest first"
      tools={
        <>
          <input
            type="search"
            aria-label="Filter logs"
            placeholder="Text, key, function or level"
            value={filter}
            onInput={(event) => setFilter(event.currentTarget.value)}
          />
          <button onClick={() => setFollowing(!following)}>{following ? "Freeze" : "Follow"}</button>
        </>
      }
    >
      <Loaded query={query}>
        {(lines) => (
          <Table
            rows={lines.filter(matches)}
            empty={filter ? "No line matches the filter" : "No log lines"}
            columns={[
              { title: "Time", cell: (line) => time(line.time) },
              { title: "Level", cell: (line) => <Badge tone={tones[line.level.toLowerCase()]}>{line.level}</Badge> },
              { title: "Function", cell: (line) => line.function },
              // A log line has replacement characters for the bytes of a binary key, so it cannot link to one.
              {
                title: "Key",
                cell: ({ key = "", ...line }) =>
                  key.includes("\ufffd") ? (
                    <span class="key">{key}</span>
                  ) : (
                    <KeyLink job={job.name} to={{ key, ...line }} />
                  ),
              },
              { title: "Message", kind: "wide", cell: (line) => <code>{line.text}</code> },
            ]}
          />
        )}
      </Loaded>
    </Panel>
  );
}
