import { useMutation } from "@tanstack/preact-query";
import { api, functionPath, rawBody, unwrap } from "../../api/client";
import { refresh, useFunctions, useRole } from "../../api/queries";
import { field } from "../../components/Action";
import { Failure, Panel } from "../../components/Panel";
import { Value } from "../../components/Value";
import type { KeyProps } from "./KeyFrame";

const route = "/n/{tenant}/in/{namespace}/{function}/{key}";

export function Invoke({ job, address }: KeyProps) {
  const allowed = useRole("invoker", job.namespace);
  const handlers = useFunctions(job).find((f) => f.type === address.function)?.handlers ?? [];
  const call = useMutation({
    mutationFn: async (form: FormData) => {
      const handler = field(form, "handler");
      // A named handler's route adds one segment, and is otherwise the same.
      const request = api.POST((handler ? `${route}/${encodeURIComponent(handler)}` : route) as typeof route, {
        params: { path: { tenant: job.namespace, ...functionPath(address.function), key: address.key } },
        ...rawBody(field(form, "message"), "application/octet-stream"),
        parseAs: "arrayBuffer",
        redirect: "manual", // a function chooses its response, and must not redirect the user's token
      });
      const reply = new Uint8Array((await unwrap(request)) ?? new ArrayBuffer(0));
      return { reply, checkpoint: (await request).response.headers.get("Weir-Epoch") };
    },
    onSettled: () => refresh("key", address),
  });
  return (
    <Panel title="Invoke">
      <form
        class="stack padded"
        onSubmit={(event) => {
          event.preventDefault();
          call.mutate(new FormData(event.currentTarget));
        }}
      >
        {handlers.length > 0 && (
          <label>
            Handler
            <select name="handler">
              <option value="">(default)</option>
              {handlers
                .filter((h) => h.name)
                .map((h) => (
                  <option key={h.name}>{h.name}</option>
                ))}
            </select>
          </label>
        )}
        <label>
          Message
          <textarea name="message" rows={4} spellcheck={false} placeholder="JSON or text" />
        </label>
        <div class="row">
          <span class="muted grow">{allowed ? "Runs on the live job" : "Requires the invoker role"}</span>
          <button class="primary" disabled={!allowed || call.isPending}>
            Send
          </button>
        </div>
        {call.error && <Failure error={call.error} />}
        {call.data && (
          <dl>
            <dt>Reply, committed in checkpoint {call.data.checkpoint}</dt>
            <dd>
              <Value value={call.data.reply} />
            </dd>
          </dl>
        )}
      </form>
    </Panel>
  );
}
