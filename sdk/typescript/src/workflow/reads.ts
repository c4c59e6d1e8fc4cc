// Tells the host with which types a run decodes its values; see "Reads" in docs/internals/workflow-protocol.md.
import type { Schema } from "../codec.ts";
import { writeJson } from "../exact/write.ts";
import { shapeOf } from "../shape.ts";
import { type Command, type Event, Flag, Kind, packHead, timed } from "./protocol.ts";

/** Runs the decoding of an event's value. Every value that a run receives passes through one. */
export type Reader = <T>(schema: Schema<unknown> | undefined, decode: () => T) => T;

export const unreported: Reader = (_schema, decode) => decode();

const maxEchoBytes = 1 << 20;

const descriptions = /* @__PURE__ */ new WeakMap<Schema<unknown>, string>();

function describe(schema: Schema<unknown>): string {
  if (!descriptions.has(schema)) descriptions.set(schema, shapeOf(schema) ?? "");
  return descriptions.get(schema)!;
}

function echoOf(value: unknown): string {
  try {
    return writeJson(value, { tags: true, converts: true });
  } catch {
    return ""; // the value need not be encodable
  }
}

/** The reads of a run's current turn. */
export class Reads {
  private readonly made: { event: Event; schema: Schema<unknown> | undefined; flags: number; echo: string }[] = [];

  /** Returns the reader of an event whose value has `size` bytes. */
  readerOf(event: Event, size: number): Reader {
    return (schema, decode) => {
      const read = { event, schema, flags: Flag.Failed as number, echo: "" };
      this.made.push(read);
      const value = decode();
      read.flags = 0;
      if (schema && size <= maxEchoBytes) read.echo = echoOf(value);
      return value;
    };
  }

  /** Call it after the turn, because describing a schema runs its defaults, which may draw random numbers. */
  report(command: Command): void {
    for (const { event, schema, flags, echo } of this.made.splice(0)) {
      command(packHead(Kind.Read, flags), event.step, "", schema ? describe(schema) : "", echo, timed(event.arrival));
    }
  }
}
