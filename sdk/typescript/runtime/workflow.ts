// Runs the activations of workflows, and keeps active runs in memory so that they need no replay.
import { Format } from "../src/host.ts";
import { type Definition, setRunning } from "../src/registry.ts";
import { Flag, Kind } from "../src/workflow/protocol.ts";
import { reportUnhandled, Run } from "../src/workflow/run.ts";
import { mute } from "./console.ts";
import { engine } from "./engine.ts";

// The cache is small because one invocation pays the fuel for a garbage collection of all of it.
const maxCachedRuns = 1024;
const maxCachedBytes = 4 << 20;

interface Suspended {
  run: Run;
  seed?: Uint8Array;
  turns: number;
  /** An estimate: how much the heap has grown during the run's activations. */
  bytes: number;
}

/** By token, type and key. The least recently used run comes first. */
const cache = new Map<string, Suspended>();
let cachedBytes = 0;

function take(id: string): Suspended | undefined {
  const suspended = cache.get(id);
  cache.delete(id);
  cachedBytes -= suspended?.bytes ?? 0;
  return suspended;
}

function store(id: string, suspended: Suspended): void {
  take(id); // the host may repeat a batch
  cachedBytes += suspended.bytes;
  while (cache.size >= maxCachedRuns || (cache.size > 0 && cachedBytes > maxCachedBytes)) take(cache.keys().next().value!);
  cache.set(id, suspended);
}

function create({ type, workflow }: Definition, version: number): Suspended {
  const program = workflow!.get(version);
  if (!program) throw new Error(`workflow ${type} has no version ${version}`);
  return { run: new Run(type, program, engine.command), turns: 0, bytes: 0 };
}

function deliverEvents(suspended: Suspended): void {
  const { run } = suspended;
  for (let event; !run.finished && (event = engine.nextEvent()); ) {
    if (event.kind === Kind.Setting) {
      run.remember(event.text, event.flags & Flag.Failed ? undefined : (engine.input(Format.String) as string));
      continue;
    }
    mute((event.flags & Flag.Replayed) !== 0);
    engine.seed((suspended.seed ??= event.seed!), suspended.turns++);
    run.deliver(event, engine);
    do engine.drain().forEach(reportUnhandled);
    while (run.proceed());
    run.endTurn();
    engine.command(Kind.Yield, 0, "", "", "");
  }
}

/** Handles the current message of a workflow type. */
export function activate(definition: Definition): void {
  setRunning(definition.type);
  const address = ` ${definition.type} ${engine.key(Format.String) as string}`;
  const heapBefore = engine.heapBytes();
  const [from, to, version] = engine.activate();
  let suspended;
  try {
    suspended = from === 0 ? create(definition, version) : take(from + address);
    if (!suspended) return engine.command(Kind.Miss, 0, "", "", "");
    suspended.run.enter();
    deliverEvents(suspended);
    if (suspended.run.finished) return;
    // A negative change may be the collection of other runs' garbage, so it counts for at most half.
    suspended.bytes += Math.max(engine.heapBytes() - heapBefore, -(suspended.bytes >> 1));
    store(to + address, suspended);
  } finally {
    suspended?.run.leave();
    mute(false);
    engine.deactivate();
  }
}
