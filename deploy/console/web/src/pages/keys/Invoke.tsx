import { useMutation } from "@tanstack/preact-query";
import { useState } from "preact/hooks";
import type { Schemas } from "../../api/client";
import { invoke, type Caller } from "../../api/invoke";
import { refresh, useFunctions, useIdentity, useRelease, useRole, useSpec } from "../../api/queries";
import { field } from "../../components/Action";
import { Disclosure } from "../../components/Disclosure";
import { Badge } from "../../components/Figures";
import { Empty, Failure, Panel } from "../../components/Panel";
import { Select } from "../../components/Select";
import { preview, Value } from "../../components/Value";
import type { KeyProps } from "./KeyFrame";

type Handler = Schemas["HandlerSpec"];

/** Returns the handlers that HTTP can reach. The default handler has no name. */
function publicHandlers(type: string, spec?: Schemas["FunctionSpec"], closed: string[] = []): Handler[] {
  const all = [...(spec?.namedOnly ? [] : [{ name: "", access: "write" }]), ...(spec?.handlers ?? [])];
  return all.filter((h) => h.access !== "internal" && !closed.includes(type));
}

export function Invoke({ job, address }: KeyProps) {
  const spec = useSpec(job);
  const declared = useFunctions(job).find((f) => f.type === address.function);
  // A server without authentication has no operators, so it serves only the handlers with a rule.
  const ruledOnly = !useIdentity().data?.authentication && (spec?.http?.auth ?? spec?.http?.rules);
  const handlers = publicHandlers(address.function, declared, spec?.http?.private ?? []).filter(
    (h) => !ruledOnly || !declared || spec?.http?.rules?.[address.function + (h.name && `#${h.name}`)],
  );
  return (
    <Panel title={declared?.workflow ? "Start the run" : "Invoke"}>
      {spec &&
        (handlers.length ? (
          <Form job={job} address={address} handlers={declared && handlers} starts={!!declared?.workflow} />
        ) : (
          <Empty title="Closed to HTTP">
            The function is private, has only internal handlers, or has no rule in http.rules.
          </Empty>
        ))}
    </Panel>
  );
}

function useCallers(http?: Schemas["HTTPSettings"]): [Caller["kind"], string][] {
  const dev = useRelease()?.dev;
  const signedIn = useIdentity().data?.authentication;
  const callers: [Caller["kind"], string][] = [["operator", signedIn ? "Yourself" : "No user"]];
  if (http?.auth && dev) callers.push(["test", "A test user"]);
  if (http?.auth) callers.push(["token", "An end user with a token"]);
  if (http?.rules && signedIn) callers.push(["anonymous", "An anonymous user"]);
  return callers;
}

/** Without a list of handlers, which only a remote function's service has, the user enters one. */
function Form({ job, address, handlers, starts }: KeyProps & { handlers?: Handler[]; starts: boolean }) {
  const http = useSpec(job)?.http;
  const callers = useCallers(http);
  const [chosen, choose] = useState({ handler: "", method: "", caller: "operator" });
  const handler = handlers?.find((h) => h.name === chosen.handler) ?? handlers?.[0];
  const methods =
    handler?.access === "read" ? ["GET", "POST"] : ["POST", "PUT", "PATCH", "DELETE", ...(handler ? [] : ["GET"])];
  const method = methods.find((m) => m === chosen.method) ?? methods[0]!;
  const kind = chosen.caller as Caller["kind"];
  const allowed = useRole("invoker", job.namespace) || kind !== "operator";
  // useMutation updates its options only after the next paint, so they must not hold the form's choices.
  const call = useMutation({ mutationFn: invoke, onSettled: (_reply, _error, sent) => refresh("key", sent.address) });
  const send = (form: FormData) =>
    call.mutate({
      namespace: job.namespace,
      address,
      handler: handler?.name ?? field(form, "handler").trim(),
      method,
      query: field(form, "query"),
      headers: field(form, "headers") + (starts ? "\nPrefer: respond-async" : ""),
      message: field(form, "message"),
      caller: { kind, token: field(form, "token"), subject: field(form, "subject"), claims: field(form, "claims") },
    });
  const select = (label: string, name: keyof typeof chosen, value: string, options: [string, string][]) => (
    <label class="grow">
      {label}
      <Select label={label} value={value} options={options} onChange={(next) => choose({ ...chosen, [name]: next })} />
    </label>
  );
  return (
    <form
      class="stack padded"
      onSubmit={(event) => {
        event.preventDefault();
        send(new FormData(event.currentTarget));
      }}
    >
      {!starts && (
        <div class="row">
          {select(
            "Method",
            "method",
            method,
            methods.map((m) => [m, m]),
          )}
          {!handlers && (
            <label class="grow">
              Handler
              <input name="handler" spellcheck={false} placeholder="(default)" />
            </label>
          )}
          {handlers?.some((h) => h.name) &&
            select(
              "Handler",
              "handler",
              handler?.name ?? "",
              handlers.map((h) => [h.name, h.name || "(default)"]),
            )}
        </div>
      )}
      {callers.length > 1 && select("Call as", "caller", kind, callers)}
      <Credentials key={kind} kind={kind} />
      <label hidden={method === "GET"}>
        Message
        <textarea name="message" rows={4} spellcheck={false} placeholder="JSON or text" />
      </label>
      <details>
        <summary>Headers and query</summary>
        <div class="stack">
          <label>
            Headers, one per line
            <textarea name="headers" rows={3} spellcheck={false} placeholder="Idempotency-Key: order-1" />
            <span class="muted">
              Functions see only those in <code>http.requestHeaders</code>: {http?.requestHeaders?.join(", ") || "none"}
            </span>
          </label>
          <label>
            Query
            <input name="query" spellcheck={false} placeholder="limit=10&sort=price" />
          </label>
        </div>
      </details>
      <div class="row">
        <span class="muted grow">{allowed ? "Runs on the live job" : "Requires the invoker role"}</span>
        <button class="primary" disabled={!allowed || call.isPending}>
          Send
        </button>
      </div>
      {call.error && <Failure error={call.error} />}
      {call.data && <Reply {...call.data} />}
    </form>
  );
}

function Credentials({ kind }: { kind: Caller["kind"] }) {
  if (kind === "token")
    return (
      <label>
        The user's token
        <input name="token" type="password" autocomplete="off" required />
      </label>
    );
  if (kind !== "test") return null;
  return (
    <>
      <label>
        Subject
        <input name="subject" placeholder="ann" required />
      </label>
      <label>
        Other claims (optional)
        <input name="claims" spellcheck={false} placeholder='{"role": "seller"}' />
      </label>
    </>
  );
}

/** Returns the detail of one of Weir's own errors. */
function problemDetail(response: Response, body: Uint8Array): string | undefined {
  if (response.ok || !response.headers.get("Content-Type")?.includes("problem+json")) return undefined;
  try {
    const { detail } = JSON.parse(preview(body)) as { detail?: unknown };
    return typeof detail === "string" ? detail : undefined;
  } catch {
    return undefined; // a function can use this content type for any body
  }
}

function Reply({ response, body }: Awaited<ReturnType<typeof invoke>>) {
  const checkpoint = response.headers.get("Weir-Epoch");
  return (
    <>
      <div class="row">
        <Badge tone={response.ok ? "good" : "error"}>
          {response.status} {response.statusText}
        </Badge>
        {checkpoint && <span class="muted">checkpoint {checkpoint}</span>}
      </div>
      <Value value={problemDetail(response, body) || body} />
      <Disclosure summary="Response headers">
        <Value value={[...response.headers].map((header) => header.join(": ")).join("\n")} />
      </Disclosure>
    </>
  );
}
