import { Pause, Play, Save, Scaling, Undo2 } from "lucide-preact";
import { api, unwrap, type JobProps } from "../../api/client";
import { ofJob } from "../../api/queries";
import { Action, field } from "../../components/Action";
import { plural } from "../../format";
import { Deploy, offerOverride, overrides } from "./Deploy";

export function Actions({ job }: JobProps) {
  const { name, namespace } = job;
  const stopped = ["suspended", "finished", "canceled", "failed"].includes(job.state);
  const verb = (action: "pause" | "resume", done: string) => async () => {
    await unwrap(api.POST(`/v1/jobs/{job}:${action}`, ofJob(name)));
    return `${done} ${name}`;
  };
  const rollback = async (form: FormData) => {
    const version = Number(field(form, "version"));
    const result = await unwrap(
      version
        ? api.POST("/v1/jobs/{job}:rollback-to", {
            params: { path: { job: name }, query: { version, ...overrides(form) } },
          })
        : api.POST("/v1/jobs/{job}:rollback", { params: { path: { job: name }, query: overrides(form) } }),
    );
    return { message: `Rolled back ${name} to version ${String(result.version)}`, warnings: result.warnings };
  };
  const scale = async (form: FormData) => {
    const parallelism = Number(field(form, "parallelism"));
    await unwrap(api.POST("/v1/jobs/{job}:scale", { ...ofJob(name), body: { parallelism } }));
    return `Scaled ${name} to ${plural(parallelism, "task")}`;
  };
  const savepoint = async (form: FormData) => {
    const created = await unwrap(
      api.POST("/v1/jobs/{job}:savepoint", { ...ofJob(name), body: { name: field(form, "name") } }),
    );
    return `Created savepoint ${created.name}`;
  };
  return (
    <div class="row">
      {stopped ? (
        <Action
          label="Resume"
          icon={Play}
          namespace={namespace}
          title={`Resume ${name}?`}
          run={verb("resume", "Resumed")}
        >
          <p>The job continues from its last checkpoint.</p>
        </Action>
      ) : (
        <Action
          label="Pause"
          icon={Pause}
          namespace={namespace}
          title={`Pause ${name}?`}
          run={verb("pause", "Paused")}
          destructive
        >
          <p>The job takes a final checkpoint and releases its slots. HTTP invocations fail until you resume it.</p>
        </Action>
      )}
      <Action
        label="Scale"
        icon={Scaling}
        namespace={namespace}
        title={`Scale ${name}`}
        run={scale}
        unavailable={stopped && "The job is not running"}
      >
        <p>The job restarts from a new checkpoint, and its {job.keyGroups} key groups are redistributed.</p>
        <label>
          Number of tasks
          <input name="parallelism" type="number" min={1} max={job.keyGroups} defaultValue={job.parallelism} required />
        </label>
      </Action>
      <Action
        label="Savepoint"
        icon={Save}
        namespace={namespace}
        title={`Create a savepoint of ${name}`}
        run={savepoint}
      >
        <p>A savepoint is a copy of the job's state and offsets that is kept until you delete it.</p>
        <label>
          Name (optional)
          <input name="name" maxLength={250} />
        </label>
      </Action>
      <Action
        label="Roll back"
        icon={Undo2}
        namespace={namespace}
        title={`Roll back ${name}?`}
        run={rollback}
        override={offerOverride}
        unavailable={job.version === 1 && "There is no earlier version"}
        destructive
      >
        <p>
          The job returns to the code and settings that it had before version {job.version}. It keeps its current state.
        </p>
        <label>
          Another version (optional)
          <input name="version" type="number" min={1} />
        </label>
      </Action>
      <Deploy job={job} />
    </div>
  );
}
