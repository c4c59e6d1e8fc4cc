// Keeps active workflow runs in memory, so that they need no replay.
import type { Run } from "../src/workflow/run.ts";
import { engine } from "./engine.ts";

export interface Suspended {
  run: Run;
  token: number;
  seed?: Uint8Array;
  /** An estimate: how much the heap has grown during the run's activations. */
  bytes: number;
}

const maxRuns = 1024;

/** Evicts the least recently used runs, but always keeps the latest. */
class Cache {
  private readonly runs = new Map<string, Suspended>();
  private bytes = 0;

  constructor(private readonly maxBytes: number) {}

  take(id: string): Suspended | undefined {
    const suspended = this.runs.get(id);
    if (!suspended) return undefined;
    this.runs.delete(id);
    this.bytes -= suspended.bytes;
    return suspended;
  }

  store(id: string, suspended: Suspended): void {
    const { runs, maxBytes } = this;
    this.bytes += suspended.bytes;
    // The estimates include garbage, so they can exceed the whole heap.
    while (runs.size >= maxRuns || (runs.size > 0 && this.bytes > maxBytes && engine.heapBytes() > maxBytes)) this.take(runs.keys().next().value!);
    runs.set(id, suspended);
  }
}

// The first is small because one invocation pays the fuel for a garbage collection of all of it. Runs that are
// expensive to replay have their own, or the children of a fan-out would evict their parent before each event.
const ordinary = new Cache(4 << 20);
const expensive = new Cache(24 << 20);

const isExpensive = ({ run, bytes }: Suspended) => run.turns + run.steps > 100 || bytes > 1 << 20;

export function take(id: string): Suspended | undefined {
  return ordinary.take(id) ?? expensive.take(id);
}

export function store(id: string, suspended: Suspended): void {
  (isExpensive(suspended) ? expensive : ordinary).store(id, suspended);
}
