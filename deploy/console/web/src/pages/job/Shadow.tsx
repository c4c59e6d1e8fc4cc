import { api, unwrap, type JobProps, type Schemas } from "../../api/client";
import { prepareDeployment } from "../../api/deployment";
import { every, ofJob, usePoll } from "../../api/queries";
import { Action } from "../../components/Action";
import { visible } from "../../api/keys";
import { Marked } from "../../components/Changes";
import { Badge, Stat } from "../../components/Figures";
import { Empty, Loaded, Notice, Panel, type Tone } from "../../components/Panel";
import { Table } from "../../components/Table";
import { KeyLink } from "../../components/Value";
import { count, plural, time } from "../../format";
import { deploymentWarnings, Files, offerOverride, overrides, selectedFiles } from "./Deploy";

const tones: Record<string, Tone> = { running: "info", compared: "good", failed: "error", outdated: "warning" };

export function Shadow({ job }: JobProps) {
  const query = usePoll<Schemas["ShadowView"] | null>(["shadow", job.name], every.fast, async (signal) => {
    const result = await api.GET("/v1/jobs/{job}/shadow", ofJob(job.name, signal));
    return result.error?.type === "no-shadow" ? { data: null, response: new Response() } : result;
  });
  return (
    <Loaded query={query}>
      {(shadow) => (shadow ? <Started job={job} shadow={shadow} /> : <NotStarted job={job} />)}
    </Loaded>
  );
}

function NotStarted({ job }: JobProps) {
  const start = async (form: FormData) => {
    const { warnings } = await unwrap(
      api.PUT("/v1/jobs/{job}/shadow", await prepareDeployment(selectedFiles(form), job.name)),
    );
    return { message: `Started a shadow of ${job.name}`, warnings };
  };
  return (
    <Panel
      title="Shadow version"
      tools={
        <Action label="Start shadow" namespace={job.namespace} title={`Start a shadow of ${job.name}`} run={start}>
          <p>
            Select the new <code>.wasm</code> files, and <code>module.yaml</code> if the settings have changed.
          </p>
          <Files />
        </Action>
      }
    >
      <Empty title="Try a version before it goes live">
        A shadow runs new code on a copy of the job's state and the same Kafka input, without sending output. This page
        then lists the keys that differ. Start one here or with <code>weir deploy --shadow</code>.
      </Empty>
    </Panel>
  );
}

function Started({ job: { name, namespace }, shadow }: JobProps & { shadow: Schemas["ShadowView"] }) {
  const { comparison } = shadow;
  const compare = () =>
    unwrap(api.POST("/v1/jobs/{job}:compare-shadow", ofJob(name))).then(() => "Started a comparison");
  const discard = () => unwrap(api.DELETE("/v1/jobs/{job}/shadow", ofJob(name))).then(() => "Discarded the shadow");
  const promote = (form: FormData) =>
    unwrap(api.POST("/v1/jobs/{job}:promote-shadow", { params: { path: { job: name }, query: overrides(form) } })).then(
      (d) => ({ message: `Promoted the shadow to version ${d.version}`, warnings: deploymentWarnings(d) }),
    );
  const outdated = shadow.state === "outdated" && "The job has changed since the shadow started";
  return (
    <>
      <div class="row">
        <h2>Shadow of version {shadow.baseVersion}</h2>
        <Badge tone={tones[shadow.state]}>{shadow.state}</Badge>
        <span class="muted grow">Started {time(shadow.createdAt)}</span>
        <Action label="Compare now" namespace={namespace} title="Compare now?" run={compare} unavailable={outdated}>
          <p>The shadow catches up with the job's latest checkpoint, and all keys are compared.</p>
        </Action>
        <Action label="Discard" namespace={namespace} title="Discard the shadow?" run={discard} destructive>
          <p>Its state and its comparison are deleted. The live job is not affected.</p>
        </Action>
        <Action
          label="Promote"
          namespace={namespace}
          title="Promote the shadow?"
          run={promote}
          override={offerOverride}
          unavailable={outdated}
          primary
        >
          <p>
            Its code becomes the next version of {name}, which keeps its own state.{" "}
            {comparison
              ? `The last comparison found differences in ${plural(comparison.differingKeys, "key")}.`
              : "No comparison has completed."}
          </p>
        </Action>
      </div>
      {shadow.detail && <Notice tone={tones[shadow.state] ?? "info"} title={shadow.detail} />}
      {comparison && <Comparison job={name} comparison={comparison} />}
      {!!shadow.notCompared?.length && (
        <Notice tone="info" title="Not compared">
          {shadow.notCompared.join("\n")}
        </Notice>
      )}
    </>
  );
}

const side = ({ live = "", shadow = "" }: Schemas["ShadowDifference"], which: "before" | "after") => (
  <div class="difference">
    {(which === "before" ? live : shadow) ? (
      <pre>
        <Marked before={live} after={shadow} side={which} />
      </pre>
    ) : (
      <span class="muted">none</span>
    )}
  </div>
);

function Comparison({ job, comparison: c }: { job: string; comparison: Schemas["ShadowComparison"] }) {
  return (
    <>
      <dl class="stats">
        <Stat label="Keys that differ" value={count(c.differingKeys)} alarm={c.differingKeys > 0} />
        <Stat
          label="Offsets compared"
          value={count(c.offsets)}
          note={`in ${plural(c.partitions?.length ?? 0, "partition")}`}
        />
        <Stat label="Compared at" value={time(c.time)} note={`checkpoint ${count(c.checkpoint)}`} />
      </dl>
      <Panel
        title="Differences"
        hint={
          c.truncated
            ? `The first ${count(c.differences?.length ?? 0)}`
            : "The baseline is the live version on the same input, without HTTP requests or service results"
        }
      >
        <Table
          rows={c.differences}
          empty={c.offsets ? "State and output are identical" : "No input has been compared yet"}
          columns={[
            { title: "Function", cell: (d) => d.function },
            { title: "Key", cell: (d) => <KeyLink job={job} to={d} /> },
            {
              title: "Differs in",
              kind: "wide",
              cell: (d) => (
                <>
                  <Badge>{d.kind}</Badge> {visible(d.state ?? "")}
                </>
              ),
            },
            { title: "Baseline", cell: (d) => side(d, "before") },
            { title: "Shadow", cell: (d) => side(d, "after") },
          ]}
        />
      </Panel>
    </>
  );
}
