import { api, type JobProps, type Schemas } from "../../api/client";
import { every, ofJob, usePoll } from "../../api/queries";
import { Meter } from "../../components/Figures";
import { Empty, Loaded, Panel } from "../../components/Panel";
import { Table } from "../../components/Table";
import { KeyLink } from "../../components/Value";
import { duration, percent, rate, sum } from "../../format";
import { Search } from "./Search";

type Groups = NonNullable<Schemas["KeyHeat"]["groups"]>;

export function Keys({ job }: JobProps) {
  const heat = usePoll(["heat", job.name], every.sample, (signal) =>
    api.GET("/v1/jobs/{job}/heat", ofJob(job.name, signal)),
  );
  const period = heat.data?.seconds ? `Invocations in the last ${duration(heat.data.seconds * 1000)}` : "";
  return (
    <>
      <Search job={job} />
      <div class="columns">
        <Panel title="Hottest keys" hint={period}>
          <Loaded query={heat}>
            {({ keys }) => (
              <Table
                rows={keys}
                pageSize={10}
                empty="No recent invocations"
                columns={[
                  { title: "Key", kind: "wide", cell: (k) => <KeyLink job={job.name} to={k} /> },
                  { title: "Function", cell: (k) => k.function },
                  { title: "Group", kind: "number", cell: (k) => k.group },
                  { title: "Rate", kind: "number", cell: (k) => rate(k.rate) },
                  { title: "Share", cell: (k) => <Meter share={k.share}>{percent(k.share)}</Meter> },
                ]}
              />
            )}
          </Loaded>
        </Panel>
        <Panel title="Key groups" hint={period}>
          <Loaded query={heat}>
            {({ seconds, groups }) =>
              seconds && groups ? <HeatMap groups={groups} /> : <Empty title="The job is not running" />
            }
          </Loaded>
        </Panel>
      </div>
    </>
  );
}

/** Above this number of key groups, a cell shows the hottest of several. */
const maxCells = 1024;

const hottest = (groups: Groups) => groups.reduce((a, b) => (b.rate > a.rate ? b : a));

function HeatMap({ groups }: { groups: Groups }) {
  const highest = hottest(groups).rate;
  const perCell = Math.ceil(groups.length / maxCells);
  const cells = (owned: Groups) =>
    Array.from({ length: Math.ceil(owned.length / perCell) }, (_, i) =>
      hottest(owned.slice(i * perCell, (i + 1) * perCell)),
    );
  return (
    <>
      <div class="heat padded">
        {[...Map.groupBy(groups, (g) => g.task)].map(([task, owned]) => (
          <>
            <div>
              Task {task}
              <div class="muted">{rate(sum(owned, (g) => g.rate))}</div>
            </div>
            <div
              class="cells"
              role="img"
              aria-label={`The hottest key group of task ${task} is ${hottest(owned).group}`}
            >
              {cells(owned).map((g) => (
                <i
                  key={g.group}
                  title={`Key group ${g.group}: ${rate(g.rate)}`}
                  style={{ "--load": Math.sqrt(g.rate / (highest || 1)) }}
                />
              ))}
            </div>
          </>
        ))}
      </div>
      <footer class="end">
        <span class="legend">
          0/s
          <i class="ramp" />
          {rate(highest)}
        </span>
      </footer>
    </>
  );
}
