// The unknown outcomes of a run's requests in the harness, as in sdk/workflow/unknown.go.
import type { Header } from "../host.ts";
import { Flag, Kind } from "../workflow/protocol.ts";
import type { Command } from "./execution.ts";
import { text } from "./formats.ts";
import type { Result } from "./open-steps.ts";

export const unknownHeader: Header = [":unknown", Uint8Array.of(49)];

export class Doubts {
  /** The Idempotency-Key of each request without a known outcome, by step. */
  private readonly keys = new Map<number, string>();

  start({ kind, step, effect }: Command): void {
    if (step === 1) this.keys.clear(); // the run has continued as new
    if (kind !== Kind.Request) return;
    const header = (wanted: string) => effect.headers.find(([name]) => name.toLowerCase() === wanted)?.[1];
    const [own, repeats] = [header("idempotency-key"), header(":repeats")];
    this.keys.set(step, own?.length ? text(own) : `step ${repeats ? text(repeats) : step}`);
  }

  /** Makes a 409 unknown if another step with its key has no known outcome. */
  judge({ step }: Command, result: Result): Result {
    const key = this.keys.get(step);
    if (key === undefined || result.headers?.some(([name]) => name === unknownHeader[0])) return result;
    this.keys.delete(step);
    if (result.status !== 409 || ![...this.keys.values()].includes(key)) return result;
    return { flags: Flag.Failed, text: "the service may still be working on an earlier step with the same Idempotency-Key; the outcome is unknown", headers: [unknownHeader] };
  }
}
