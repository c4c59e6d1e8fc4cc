// Chains of steps in the harness.
import { Effect } from "../host.ts";
import { definitions } from "../registry.ts";
import type { Body } from "./formats.ts";
import type { Invocation, Message, PendingEffect } from "./invocation.ts";

/** The steps and targets of a topic, as in module.yaml. */
export interface Route {
  steps: readonly string[];
  targets?: readonly string[];
}

/** A value that the last step has passed on. */
export interface StepOutput {
  key: string;
  value: Body;
  eventTime: number;
}

/** Runs a record through steps. It returns their outputs, and their other effects without applying them. */
export async function runChain(
  steps: readonly string[],
  record: Message,
  begin: (message: Message) => Invocation,
  execute: (handler: () => void | Promise<void>) => void | Promise<void>,
): Promise<{ outputs: Message[]; effects: [Message, PendingEffect][] }> {
  const outputs = [record];
  const effects: [Message, PendingEffect][] = [];
  for (const type of steps) {
    const step = definitions.get(type);
    if (!step?.step) throw new Error(`${type} is not registered as a step`);
    for (const input of outputs.splice(0)) {
      const invocation = begin({ ...input, type });
      await execute(() => step.bind(invocation)(Boolean(input.valueType)));
      const allowed = [Effect.Send, Effect.Egress, Effect.Punctuate];
      if (invocation.reply || invocation.effects.some(({ kind }) => !allowed.includes(kind))) {
        throw new Error(`step ${type} cannot reply, set timers or call services`);
      }
      for (const effect of invocation.effects) {
        const { kind, target, key, value, eventTime } = effect;
        if (kind === Effect.Send && !target) outputs.push({ ...input, key, value, eventTime, valueType: "" });
        else effects.push([invocation.message, effect]);
      }
    }
  }
  return { outputs, effects };
}
