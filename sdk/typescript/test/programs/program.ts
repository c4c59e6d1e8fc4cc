// Interprets the programs of sdk/testdata/workflow-traces/README.md.
import * as weir from "@weir/sdk";
import { svc } from "../workflows/common.ts";

export interface Operation {
  op: string;
  name?: string;
  n?: number;
  ms?: number;
  do?: Operation[][];
}

class Interpreter {
  readonly log: string[] = [];

  constructor(private readonly wf: weir.Workflow) {}

  async run(program: Operation[] = []): Promise<unknown> {
    for (const operation of program) {
      if (operation.op === "continue") return this.wf.continueAsNew(operation.do![0]!);
      await this.execute(operation);
    }
    return undefined;
  }

  private execute(operation: Operation): unknown {
    const { wf } = this;
    const { op, name = "", n = 0, ms = 0, do: programs = [] } = operation;
    switch (op) {
      case "send":
        return wf.send("trace/fn", name, "");
      case "within":
        return this.note(wf.signal(name, { timeout: ms }), "timeout");
      case "race":
        return this.note(Promise.race(programs[0]!.map((step) => this.start(step))), "slept");
      case "helper":
        return this.note(Promise.race([(async () => await wf.signal(name))(), wf.sleep(ms)]), "timeout");
      case "watch": {
        const branch = this.note(wf.signal(name), "");
        return Promise.race([branch, wf.sleep(ms)]).then(() => this.run(programs[0])).then(() => n > 0 && branch);
      }
      case "until":
        return this.until(name, wf.sleep(ms), programs[0]);
      case "settle": {
        const branches = programs.map((program) => this.run(program));
        return Promise.allSettled(branches).then(() => Promise.all(branches));
      }
      case "map":
        return wf.map(programs, (program) => this.run(program), { concurrency: n });
      case "try":
        return this.run(programs[0]).catch((error: unknown) => this.logAndRun(error instanceof weir.CancelledError ? "cancelled" : "failed", programs[1]));
      case "fail":
        throw new weir.TerminalError(422, "no");
      case "error":
        throw new Error("an ordinary error");
      case "shield":
      case "compensate":
        return wf[op](() => this.run(programs[0]));
      case "on":
        return wf.onSignal(name, (s) => this.logAndRun(s.text(), programs[0]));
      case "update":
        return wf.onUpdate(name, (s) => this.logAndRun(s.text(), programs[0]).then(() => this.log.join()));
      case "condition":
        return wf.condition(() => this.log.length >= n, { timeout: ms || undefined }).then((met) => met || this.log.push("timeout"));
      case "loop":
        return this.loop(programs[0]);
    }
    return this.note(this.start(operation), "slept");
  }

  private logAndRun(entry: string, program?: Operation[]): Promise<unknown> {
    this.log.push(entry);
    return this.run(program);
  }

  private async until(name: string, deadline: Promise<undefined>, program?: Operation[]): Promise<void> {
    while (await this.note(Promise.race([this.wf.signal(name), deadline]), "late")) await this.run(program);
  }

  private async loop(program?: Operation[]): Promise<never> {
    for (;;) await this.run(program);
  }

  private start({ op, name = "", ms = 0 }: Operation): Promise<weir.StepResult | undefined> {
    if (op === "sleep") return this.wf.sleep(ms);
    if (op === "signal") return this.wf.signal(name);
    if (op === "request") return this.wf.request(svc, { path: name });
    return this.wf.call(op === "child" ? "trace/saga" : "trace/fn", name);
  }

  /** Logs a result, or `otherwise` for a sleep. It returns whether there was one. */
  private async note(step: Promise<weir.StepResult | undefined>, otherwise: string): Promise<boolean> {
    const result = await step;
    this.log.push(result?.text() ?? otherwise);
    return result !== undefined;
  }
}

const known = ([name]: [string, unknown]) => ["op", "name", "n", "ms", "do"].includes(name);
const schema = { parse: (value: unknown) => (value as object[]).map((op) => Object.fromEntries(Object.entries(op).filter(known)) as unknown as Operation) };

weir.workflow("trace/program", { input: weir.json(schema) }, async (wf, program) => {
  const interpreter = new Interpreter(wf);
  wf.onQuery("log", () => interpreter.log.join());
  return (await interpreter.run(program)) ?? interpreter.log.join();
});
