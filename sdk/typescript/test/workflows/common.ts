import * as weir from "@weir/sdk";

export const svc = weir.service("svc");

export function trace(name: string, body: (wf: weir.Workflow, input: string) => unknown, version = 1): void {
  weir.workflow(`trace/${name}`, { input: weir.string, egresses: ["out"], version }, body);
}

export const call = async (wf: weir.Workflow, key: string, value = "") => (await wf.call("trace/fn", key, value)).text();
export const emit = (wf: weir.Workflow, value: string) => wf.emit("out", "", value);

/** Registers a workflow for cmd/weir/internal/tsbuild, which makes as many calls as its input says, and counts their results. */
export function fanOut(name: string, map: (wf: weir.Workflow, items: number[], work: (id: number) => Promise<unknown>) => Promise<unknown[]>): void {
  trace(`fan-${name}`, async (wf, n) => {
    const items = Array.from({ length: Number(n) }, (_, i) => i);
    return (await map(wf, items, async (id) => (await wf.call("trace/fn", `k${id}`, { id, email: "a@example.com" })).json())).length;
  });
}
