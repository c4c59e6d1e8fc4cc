import type { Schemas } from "../../api/client";
import { Notice } from "../../components/Panel";
import { sentence } from "../../format";

/** Why a job is stuck or degraded, and what to do. */
export function Problem({ problem }: Pick<Schemas["JobSummary"], "problem">) {
  return problem ? (
    <Notice tone={problem.severity} title={sentence(problem.reason)}>
      {sentence(problem.advice)}
    </Notice>
  ) : null;
}
