// The unknown outcomes of a run's requests in the harness, as in sdk/workflow/unknown.go.
import { rules } from "../edition.ts";
import type { Header } from "../host.ts";
import { Flag, Kind } from "../workflow/protocol.ts";
import type { Command } from "./execution.ts";
import { text } from "./formats.ts";
import type { Result } from "./open-steps.ts";

export const unknownHeader: Header = [":unknown", Uint8Array.of(49)];

export class Doubts {
  /** The Idempotency-Key of each request without a known outcome, by command. */
  private readonly keys = new Map<Command, string>();

  /** Whether the run has a child without a known outcome. */
  private hasChild = false;

  start(command: Command): void {
    const { kind, step, effect } = command;
    if (step === 1) for (const [earlier, key] of this.keys) this.keys.set(earlier, rules().strictOutcomes ? key.replace(/^step /, "earlier step ") : ""); // it has continued as new
    if (kind !== Kind.Request) return;
    const header = (wanted: string) => effect.headers.find(([name]) => name.toLowerCase() === wanted)?.[1];
    const [own, repeats] = [header("idempotency-key"), header(":repeats")];
    this.keys.set(command, own?.length ? text(own) : `step ${repeats ? text(repeats) : step}`);
  }

  /** Makes a 409 unknown if another step with its key has no known outcome. */
  judge(command: Command, result: Result): Result {
    const [key, unknown] = [this.keys.get(command), !!result.headers?.some(([name]) => name === unknownHeader[0])];
    this.hasChild ||= unknown && key === undefined;
    if (key === undefined || unknown) return result;
    this.keys.delete(command);
    if (result.status! < 300 && rules().strictOutcomes) for (const [other, same] of this.keys) if (same === key) this.keys.delete(other);
    if (result.status !== 409 || ![...this.keys.values()].includes(key)) return result;
    return { flags: Flag.Failed, text: "the service may still be working on an earlier step with the same Idempotency-Key; the outcome is unknown", headers: [unknownHeader] };
  }

  /** Makes the failure of the run unknown if one of its requests may have taken effect. */
  judgeRun(result: Result): Result {
    const open = this.hasChild || [...this.keys.keys()].some(({ effect }) => !["GET", "HEAD"].includes(effect.topicOrToken));
    return result.flags && open && rules().strictOutcomes ? { ...result, headers: [unknownHeader] } : result;
  }
}
