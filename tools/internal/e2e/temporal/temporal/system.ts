import { spawn } from "node:child_process";
import { join } from "node:path";
import * as temporal from "@temporalio/client";
import { DefaultLogger, NativeConnection, Runtime, Worker } from "@temporalio/worker";
import { type Idle, type Input, type Run, type System, until } from "../driver.ts";
import { Service } from "../service.ts";

const address = "127.0.0.1:7233";
const taskQueue = "patterns";

export const activities = {
  echo: async (n: number): Promise<number> => n,
  async call(id: string, name: string): Promise<string> {
    const response = await fetch(`${Service.url}/${id}/${name}`, { method: "POST" });
    if (!response.ok) throw temporal.ApplicationFailure.create({ message: `${name} failed`, nonRetryable: response.status < 500 });
    return response.text();
  },
};

/** Starts the development server, and a worker in this process. */
export async function startTemporal(): Promise<System> {
  const server = spawn(process.env.TEMPORAL_BIN!, ["server", "start-dev", "--headless", "--ip=127.0.0.1"], { stdio: "ignore" });
  server.unref();
  const client = new temporal.Client({ connection: temporal.Connection.lazy({ address }) });
  await until("Temporal to start", () => client.workflow.count().catch(() => undefined));
  Runtime.install({ logger: new DefaultLogger("ERROR"), telemetryOptions: { logging: { filter: { core: "ERROR", other: "ERROR" } } } });
  const connection = await NativeConnection.connect({ address });
  const workflowsPath = join(import.meta.dirname, "workflows.ts");
  // Debug mode lifts the limit of 5 seconds per activation, which a busy machine can exceed.
  const worker = await Worker.create({ connection, taskQueue, activities, workflowsPath, debugMode: true });
  const working = worker.run();
  return {
    run: (pattern, id) => new TemporalRun(client.workflow, pattern, client.workflow.getHandle(id)),
    async stop() {
      worker.shutdown();
      await working;
      await connection.close();
      server.kill("SIGKILL");
    },
  };
}

/** Returns "error" for the errors that are Temporal's answer, and throws any other. */
function refusal(error: unknown): string {
  const answers = [temporal.WorkflowNotFoundError, temporal.WorkflowUpdateFailedError, temporal.QueryNotRegisteredError];
  if (answers.some((type) => error instanceof type)) return "error";
  throw error;
}

class TemporalRun implements Run {
  constructor(
    private readonly client: temporal.WorkflowClient,
    private readonly pattern: string,
    private readonly handle: temporal.WorkflowHandle,
  ) {}

  async start(input: Input): Promise<void> {
    await this.client.start(this.pattern, { workflowId: input.id, taskQueue, args: [input], workflowTaskTimeout: "1m" });
  }

  async signal(name: string, value: number): Promise<boolean> {
    return (await this.handle.signal(name, value).catch(refusal)) !== "error";
  }

  update(name: string, value: number): Promise<{ answer: Promise<string> }> {
    return this.handle.startUpdate(name, { args: [value], waitForStage: "ACCEPTED" }).then(
      (update) => ({ answer: update.result().then(JSON.stringify, refusal) }),
      (error) => ({ answer: Promise.resolve(refusal(error)) }),
    );
  }

  query(name: string): Promise<string> {
    return this.handle.query(name).then(JSON.stringify, refusal);
  }

  async cancel(): Promise<void> {
    await this.handle.cancel();
  }

  async kill(): Promise<void> {
    await this.handle.terminate().catch(refusal);
  }

  async idle(handle = this.handle): Promise<Idle | undefined> {
    const { busy, requests, children, outcome } = summarize((await handle.fetchHistory()).events!);
    if (busy && !outcome) return;
    for (const id of children) {
      const child = await this.idle(this.client.getHandle(id));
      // If only one of the two has ended, the server is about to tell the other.
      if (!child || !child.outcome !== !outcome) return;
      requests.push(...child.requests);
    }
    return { requests: outcome ? [] : requests, outcome };
  }
}

type Events = NonNullable<Awaited<ReturnType<temporal.WorkflowHandle["fetchHistory"]>>["events"]>;

function summarize(events: Events): Idle & { busy: boolean; children: string[] } {
  const requests = new Map<string, string>();
  const timers = new Map<string, number>();
  const children = new Set<string>();
  const text = (payload: { data?: Uint8Array | null }) => Buffer.from(payload.data!).toString();
  const millis = (t: Events[0]["eventTime"]) => Number(t!.seconds) * 1e3 + t!.nanos! / 1e6;
  let task = false;
  let transfers = 0; // starts and cancellations on their way to a child
  let outcome: string | undefined;
  for (const e of events) {
    if (e.workflowExecutionStartedEventAttributes || e.workflowTaskScheduledEventAttributes || e.workflowExecutionContinuedAsNewEventAttributes) task = true;
    if (e.workflowTaskCompletedEventAttributes) task = false;
    if (e.startChildWorkflowExecutionInitiatedEventAttributes || e.requestCancelExternalWorkflowExecutionInitiatedEventAttributes) transfers++;
    if (e.childWorkflowExecutionStartedEventAttributes || e.externalWorkflowExecutionCancelRequestedEventAttributes) transfers--;

    const activity = e.activityTaskScheduledEventAttributes;
    const activityEnd = e.activityTaskCompletedEventAttributes ?? e.activityTaskFailedEventAttributes ?? e.activityTaskCanceledEventAttributes;
    if (activity) requests.set(`${e.eventId}`, JSON.parse(text(activity.input!.payloads![1])));
    if (activityEnd) requests.delete(`${activityEnd.scheduledEventId}`);

    const timer = e.timerStartedEventAttributes;
    const timerEnd = e.timerFiredEventAttributes ?? e.timerCanceledEventAttributes;
    if (timer) timers.set(timer.timerId!, millis(e.eventTime) + millis(timer.startToFireTimeout));
    if (timerEnd) timers.delete(timerEnd.timerId!);

    const child = e.childWorkflowExecutionStartedEventAttributes;
    const childEnd = e.childWorkflowExecutionCompletedEventAttributes ?? e.childWorkflowExecutionFailedEventAttributes ?? e.childWorkflowExecutionCanceledEventAttributes;
    if (child) children.add(child.workflowExecution!.workflowId!);
    if (childEnd) children.delete(childEnd.workflowExecution!.workflowId!);

    if (e.workflowExecutionCompletedEventAttributes) outcome = text(e.workflowExecutionCompletedEventAttributes.result!.payloads![0]);
    if (e.workflowExecutionFailedEventAttributes) outcome = "failed";
    if (e.workflowExecutionCanceledEventAttributes) outcome = "cancelled";
    if (e.workflowExecutionTerminatedEventAttributes) outcome = "cancelled";
  }
  const busy = task || transfers > 0 || Math.min(...timers.values()) <= Date.now();
  return { busy, requests: [...requests.values()], children: [...children], outcome };
}
