import { useQuery } from "@tanstack/preact-query";
import { useState } from "preact/hooks";
import { api, unwrap, type Address, type JobProps, type Schemas } from "../../api/client";
import { queryClient, withTimeout } from "../../api/queries";
import { Badge } from "../../components/Figures";
import { Empty, Loaded } from "../../components/Panel";
import { count } from "../../format";
import { Invocation } from "./Invocation";
import { KeyFrame } from "./KeyFrame";

const maxInvocations = 100;
const maxDownstream = 500;

export function Timeline({ job }: JobProps) {
  return (
    <KeyFrame job={job} watching>
      {(address) => <Capture address={address} />}
    </KeyFrame>
  );
}

/** Collects a key's invocations, oldest first. The server captures them while it is being polled. */
function useCapture({ job, ...address }: Address, following: boolean) {
  const queryKey = ["timeline", job, address];
  return useQuery({
    queryKey,
    enabled: following,
    refetchInterval: 1000,
    refetchIntervalInBackground: true, // the user may be sending messages from another window
    structuralSharing: false,
    queryFn: async ({ signal }): Promise<Schemas["Timeline"]> => {
      const known = queryClient.getQueryData<Schemas["Timeline"]>(queryKey);
      const params = { path: { job }, query: { ...address, cursor: known?.cursor } };
      const added = await unwrap(api.GET("/v1/jobs/{job}/timeline", { params, signal: withTimeout(signal) }));
      const all = [...(known?.invocations ?? []), ...(added.invocations ?? [])];
      const invocations = [
        ...all.filter((i) => !i.downstream).slice(-maxInvocations),
        ...all.filter((i) => i.downstream).slice(-maxDownstream),
      ];
      return {
        ...added,
        invocations,
        restarted: known?.restarted || added.restarted,
        missed: (known?.missed ?? 0) + added.missed,
      };
    },
  });
}

/** Reverses the key's own invocations, and follows each with those that received an equal message. */
function newestFirst(invocations: Schemas["Invocation"][]): Schemas["Invocation"][] {
  const unmatched = invocations.filter((i) => i.downstream);
  const takeReceiver = ({ to, value }: Schemas["Effect"], sentIn: number) => {
    if (!to) return [];
    const at = unmatched.findIndex(
      (i) =>
        i.checkpoint >= sentIn &&
        i.function === to.function &&
        i.key === to.key &&
        i.keyBytes === to.keyBytes &&
        i.input.text === value?.text &&
        i.input.bytes === value?.bytes,
    );
    return at < 0 ? [] : unmatched.splice(at, 1);
  };
  return invocations
    .filter((i) => !i.downstream)
    .map((i) => [i, ...(i.effects ?? []).flatMap((e) => takeReceiver(e, i.checkpoint))])
    .reverse()
    .flat();
}

function Capture({ address }: { address: Address }) {
  const [following, setFollowing] = useState(true);
  return (
    <Loaded query={useCapture(address, following)}>
      {({ capturing, skipped, missed, restarted, invocations }) => (
        <>
          <div class="row">
            <Badge tone={following && capturing ? "good" : undefined}>
              <i class="dot" />
              {!following ? "frozen" : capturing ? "capturing" : "waiting for the job"}
            </Badge>
            <span class="muted grow">
              Up to {maxInvocations} committed invocations, newest first.{" "}
              {skipped + missed > 0 && `${count(skipped + missed)} were over the capture limit.`}
              {restarted && " Capture was interrupted, so some may be missing."}
            </span>
            <button onClick={() => setFollowing(!following)}>{following ? "Freeze" : "Follow"}</button>
          </div>
          {!invocations?.some((i) => !i.downstream) && (
            <div class="panel">
              <Empty title="Waiting for an invocation">
                Invocations are captured only while you watch. Send a message to see one.
              </Empty>
            </div>
          )}
          {newestFirst(invocations ?? []).map((i) => (
            <Invocation key={`${i.checkpoint} ${i.sequence}`} job={address.job} invocation={i} tab="timeline" />
          ))}
        </>
      )}
    </Loaded>
  );
}
