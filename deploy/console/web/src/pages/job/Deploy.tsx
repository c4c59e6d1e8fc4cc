import { Upload } from "lucide-preact";
import { api, unwrap, type JobProps } from "../../api/client";
import { prepareDeployment } from "../../api/deployment";
import { Action } from "../../components/Action";

export const selectedFiles = (form: FormData): File[] => form.getAll("files") as File[];

export function Files() {
  return (
    <label>
      Files
      <input name="files" type="file" accept=".wasm,.yaml,.yml" multiple required />
    </label>
  );
}

/** Deploys a version of the given job, or of the job that the selected module.yaml names. */
export function Deploy({ job }: Partial<JobProps>) {
  const deploy = async (form: FormData) => {
    // With the namespace, the server refuses a module.yaml that describes a namesake of this job.
    const name = job && (job.name.includes("@") ? job.name : `${job.name}@${job.namespace}`);
    const result = await unwrap(api.PUT("/v1/jobs/{job}", await prepareDeployment(selectedFiles(form), name)));
    if (result.unchanged) return `${result.job} is unchanged`;
    return [
      `Deployed ${result.job} version ${result.version}`,
      ...(result.reread ?? []).map((r) => `It reads ${r.topic} again from ${r.start}`),
      ...(result.dropped?.length ? ["Some states are no longer declared; their values are kept"] : []),
    ].join(". ");
  };
  return (
    <Action
      label="Deploy"
      icon={Upload}
      namespace={job?.namespace}
      title={job ? `Deploy a new version of ${job.name}` : "Deploy a job"}
      run={deploy}
      primary
    >
      <p>
        Select the <code>.wasm</code> files from <code>weir build</code>, and <code>module.yaml</code>
        {job
          ? " if the settings have changed. The job keeps its state."
          : ". If the job already exists, it is upgraded."}
      </p>
      <Files />
    </Action>
  );
}
