import { Ban, Play, Send } from "lucide-preact";
import { api, rawBody, unwrap, type JobProps } from "../../api/client";
import { Action, field } from "../../components/Action";
import { plural } from "../../format";
import type { KeyProps } from "../keys/KeyFrame";
import { Repair } from "./Repair";
import { isFinished, type Run } from "./runs";

export function RunActions({ job, address, run }: KeyProps & { run: Run }) {
  const path = { job: job.name };
  const query = { workflow: address.function, key: address.key };
  const ended = isFinished(run) && "The run has finished";
  const awaited = [...new Set(run.waiting?.filter((s) => ["signal", "handler"].includes(s.kind)).map((s) => s.target))];
  const signal = async (form: FormData) => {
    const name = field(form, "name");
    const body = rawBody(field(form, "value"), "application/octet-stream");
    await unwrap(
      api.POST("/v1/jobs/{job}/workflows/run/signal", { params: { path, query: { ...query, name } }, ...body }),
    );
    return `Sent the signal ${name}`;
  };
  const cancel = async (form: FormData) => {
    const mode = field(form, "mode");
    const params = {
      path,
      query: { ...query, force: mode === "force", interrupt: mode === "interrupt", reason: field(form, "reason") },
    };
    const after = await unwrap(api.POST("/v1/jobs/{job}/workflows/run/cancel", { params }));
    if (after.status === "paused") throw new Error(`The run is still paused, so it cannot compensate: ${after.error}`);
    return isFinished(after) ? `The run has ended as ${after.status}` : "Asked the run to cancel";
  };
  const resume = async () => {
    const after = await unwrap(api.POST("/v1/jobs/{job}/workflows/run/resume", { params: { path, query } }));
    if (after.error && !isFinished(after)) throw new Error(`The run failed again: ${after.error}`);
    return "Resumed the run";
  };
  return (
    <>
      <Action
        label="Signal"
        confirm="Send"
        icon={Send}
        namespace={job.namespace}
        title="Send a signal"
        run={signal}
        unavailable={ended}
      >
        <p>If the run is not waiting for this signal yet, it is kept.</p>
        <label>
          Name
          <input
            name="name"
            list="awaited-signals"
            defaultValue={awaited.length === 1 ? awaited[0] : ""}
            autocomplete="off"
            required
          />
        </label>
        <datalist id="awaited-signals">
          {awaited.map((name) => (
            <option key={name} value={name} />
          ))}
        </datalist>
        <label>
          Value (optional)
          <textarea name="value" rows={4} spellcheck={false} placeholder="JSON or text" />
        </label>
      </Action>
      <Action
        label="Cancel run"
        dismiss="Keep run"
        icon={Ban}
        namespace={job.namespace}
        title="Cancel this run?"
        run={cancel}
        unavailable={ended}
        destructive
      >
        <p>
          The sleeps and signal waits of <span class="key">{address.key}</span> fail, and its children are cancelled.
        </p>
        <label>
          How
          <select name="mode">
            <option value="">Wait for calls in progress, then compensate</option>
            <option value="interrupt">Also fail calls in progress, then compensate</option>
            <option value="force">End it now, without compensation</option>
          </select>
        </label>
        <label>
          Reason (optional)
          <input name="reason" />
        </label>
      </Action>
      <Action
        label="Resume run"
        icon={Play}
        namespace={job.namespace}
        title="Resume this run?"
        run={resume}
        unavailable={run.status !== "paused" && "The run is not paused"}
        primary={run.status === "paused"}
      >
        <p>It continues with the job's current code. Completed steps are not repeated.</p>
      </Action>
      <Repair job={job} runs={query} />
    </>
  );
}

export function ResumeAll({ job, workflow, paused }: JobProps & { workflow: string; paused: number }) {
  const resume = async () => {
    const result = await unwrap(
      api.POST("/v1/jobs/{job}/workflows/resume", { params: { path: { job: job.name }, query: { workflow } } }),
    );
    return {
      message: `Resumed ${plural(result.resumed, "run")}`,
      warnings: result.paused ? [`${plural(result.paused, "run")} paused again.`] : [],
    };
  };
  return (
    <Action
      label="Resume all"
      namespace={job.namespace}
      title={`Resume all paused runs of ${workflow}?`}
      run={resume}
      unavailable={!paused && "No run is paused"}
    >
      <p>They continue with the job's current code. A run whose cause is not fixed pauses again.</p>
    </Action>
  );
}
