import type { Form } from "../src/exact/write.ts";
import type { Effect, Format, Host } from "../src/host.ts";
import type { Definition } from "../src/registry.ts";
import type { PromiseHooks } from "../src/workflow/hooks.ts";
import type { Command, Event } from "../src/workflow/protocol.ts";

/** The object that engine/engine.c shares with the bundle. */
interface Engine extends Host, PromiseHooks {
  log(level: number, line: string): void;
  /** Runs an operation of internal/guest/stdhost. A negative result means that the server declined it. */
  library(operation: number, n: number, ...buffers: Uint8Array[]): number;
  encodeText(text: string): Uint8Array;
  decodeText(data: Uint8Array, fatal: boolean): string;
  readonly parseJson: (text: string, format?: Format) => unknown;
  readonly plainJson: (value: unknown, form: Form) => string | undefined;
  setExactJson(on: boolean): void;
  setMatchesNode(on: boolean): void;
  random(data: Uint8Array): void;
  readonly commonPrefix: (a: string, b: string) => number;
  /** The line table of cmd/weir/internal/tsbuild/lines.go. The SDK's own files have empty names. */
  readonly files: string[];
  readonly lines: ArrayBuffer;

  // Workflows; see engine/workflow.h.
  activate(): [from: number, to: number, version: number];
  /** Makes the next event the current message. */
  nextEvent(): (Event & { seed?: Uint8Array }) | undefined;
  /** Seeds Math.random and crypto for one event. */
  seed(seed: Uint8Array, turn: number): void;
  /** Replaces the time of the current event. */
  setClock(time: number): void;
  /** Runs all microtasks, and returns the reasons of unhandled rejections. */
  drain(): unknown[];
  readonly command: Command;
  deactivate(): void;
  heapBytes(): number;

  // The bundle sets these for the engine.
  explain(error: unknown): { code: number; text: string };
  checkMember(member: unknown, root: unknown): void;
  stateJson(value: unknown, format: Format): string | undefined;
  effectJson(value: unknown, kind: Effect | undefined, target: string): string | undefined;
  longNumber(token: string, stored: boolean): unknown;
  revive(object: object, format: Format): unknown;
  /** Reads text that the fast path has declined. In edition 1 it only warns. */
  readJson(bytes: Uint8Array, format: Format): unknown;
  checks: ((typed: boolean) => unknown)[];
  description: string;
  handlers: ((typed: boolean) => unknown)[];
}

declare const __weir: Engine;

export const engine = __weir;

/** The ABI features that the module requires. */
export const features: string[] = [];

/** Set by the parts of the runtime that a module gets only if it uses them. */
export const optional: { activate?: (definition: Definition) => void } = {};
