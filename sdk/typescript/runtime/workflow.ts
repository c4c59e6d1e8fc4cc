// Runs the activations of workflows.
import { Format } from "../src/host.ts";
import { type Definition, setRunning } from "../src/registry.ts";
import { Flag, Kind } from "../src/workflow/protocol.ts";
import { reportUnhandled, Run } from "../src/workflow/run.ts";
import { mute } from "./console.ts";
import { engine } from "./engine.ts";
import { store, type Suspended, take } from "./workflow-cache.ts";

// The host compares the draws of each turn before it moves a run to other code. Math.random and crypto
// are separate streams, so a block of crypto has another weight.
let draws = 0;
const [mathRandom, cryptoRandom] = [Math.random, engine.random.bind(engine)];
Math.random = function random() {
  draws = (draws + 1) | 0;
  return mathRandom();
};
engine.random = (data) => {
  draws = (draws + Math.ceil(data.length / 64) * 1021) | 0;
  cryptoRandom(data);
};

function create({ type, workflow }: Definition, version: number): Suspended {
  const program = workflow!.get(version);
  if (!program) throw new Error(`workflow ${type} has no version ${version}`);
  return { run: new Run(type, program, engine.command, engine), token: 0, bytes: 0 };
}

function deliverEvents(suspended: Suspended, reader: boolean): void {
  const { run } = suspended;
  const report = (error: unknown) => reportUnhandled(error, run);
  for (let event; (reader || !run.finished) && (event = engine.nextEvent()); ) {
    if (event.kind === Kind.Setting) {
      run.remember(event.text, event.flags & Flag.Failed ? undefined : (engine.input(Format.String) as string));
      continue;
    }
    if (event.kind === Kind.Query) engine.setClock(run.now);
    else if (run.finished) return;
    mute(reader ? event.kind !== Kind.Query : (event.flags & Flag.Replayed) !== 0);
    engine.seed((suspended.seed ??= event.seed!), run.turns);
    draws = 0;
    run.deliver(event, engine);
    do engine.drain().forEach(report);
    while (run.proceed());
    run.endTurn();
    const drawn = draws;
    run.reads?.report(engine.command);
    engine.command(Kind.Yield, drawn, "", "", "");
  }
}

/** Handles the current message of a workflow type. */
export function activate(definition: Definition): void {
  setRunning(definition.type);
  const heapBefore = engine.heapBytes();
  const [from, to, version] = engine.activate();
  const reader = to >= 2 ** 52 && to % 2 === 0;
  let suspended;
  try {
    const key = engine.key(Format.String) as string;
    const id = definition.type + (reader ? "?" : " ") + (key.includes("\ufffd") ? String(engine.key(Format.Bytes)) : key);
    const cached = take(id);
    suspended = from === 0 ? create(definition, version) : cached?.token === from ? cached : undefined;
    if (!suspended) return engine.command(Kind.Miss, 0, "", "", "");
    suspended.run.enter();
    deliverEvents(suspended, reader);
    if (suspended.run.finished && !reader) return suspended.run.dispose();
    // A negative change may be the collection of other runs' garbage, so it counts for at most half.
    suspended.bytes += Math.max(engine.heapBytes() - heapBefore, -(suspended.bytes >> 1));
    suspended.token = to;
    store(id, suspended);
  } finally {
    suspended?.run.leave();
    mute(false);
    engine.deactivate();
  }
}
