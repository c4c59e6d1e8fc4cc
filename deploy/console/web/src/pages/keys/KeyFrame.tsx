import { Activity, Database } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { Link, Redirect } from "wouter-preact";
import type { Address, JobProps } from "../../api/client";
import { useWorkflowTypes } from "../../api/queries";
import { jobPath, keyPath, useParam } from "../../routes";
import { Invoke } from "./Invoke";

export interface KeyProps extends JobProps {
  address: Address;
}

/** The heading and invocation form around a page about the key in the URL. */
export function KeyFrame({
  job,
  watching,
  children,
}: JobProps & { watching?: boolean; children: (address: Address) => ComponentChildren }) {
  const address = { job: job.name, function: useParam("function")[0], key: useParam("key")[0] };
  const isRun = useWorkflowTypes(job).includes(address.function);
  if (isRun) return <Redirect href={keyPath(address, "run")} replace />;
  if (!address.function || !address.key) return <Redirect href={jobPath(job.name, "keys")} replace />;
  return (
    <div class="stack" key={keyPath(address)}>
      <div class="row">
        <Link href={jobPath(job.name, "keys", { function: address.function })}>{address.function}</Link>
        <span class="muted">›</span>
        <h2 class="key">{address.key}</h2>
        <span class="grow" />
        {watching ? (
          <Link class="button" href={keyPath(address)}>
            <Database />
            State and timers
          </Link>
        ) : (
          <Link class="button" href={keyPath(address, "timeline")}>
            <Activity />
            Watch timeline
          </Link>
        )}
      </div>
      <div class="columns aside">
        <div class="stack">{children(address)}</div>
        <Invoke job={job} address={address} />
      </div>
    </div>
  );
}
