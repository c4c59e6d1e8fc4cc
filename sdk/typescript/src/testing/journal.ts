// The journal of a run in the harness, which checks that the workflow's code repeats it.
import { isDeepStrictEqual } from "node:util";
import { Flag, Kind } from "../workflow/protocol.ts";
import { type Command, Execution, type JournalEvent, type RunSetup } from "./execution.ts";
import { text } from "./formats.ts";

/** A longer journal is only replayed each time that it doubles, and at its end. */
const alwaysReplayed = 64;

export const isStep = ({ kind }: Command): boolean => kind >= Kind.Call && kind <= Kind.Emit;
export const isEnd = ({ kind }: Command): boolean => kind >= Kind.Return && kind <= Kind.Continue;
const isClaim = ({ kind }: Command) => kind === Kind.Reclaim;

export class Journal {
  private events: JournalEvent[] = [];
  private readonly turns: Command[][] = [];
  private settings = new Map<string, string | undefined>();
  private execution?: Execution;

  constructor(private readonly setup: RunSetup) {}

  /**
   * Runs and records one turn. If the code, `check` or the replay throws, it is not recorded. `reclaim` gets
   * each wait whose signal has been taken out of the journal.
   */
  async append(event: JournalEvent, check: (commands: Command[]) => void, reclaim: (wait: number) => void): Promise<Command[]> {
    let execution = this.execution ?? (await this.replay(this.events, this.turns));
    this.execution = undefined;
    const [all = []] = await execution.deliver([event], false);
    const commands = all.filter((command) => !isClaim(command));
    const claims = all.filter(isClaim).map(({ step }) => step);
    const trials = claims.map((wait) => [wait]);
    for (const waits of claims.length > 1 ? [claims, ...trials] : trials) {
      const events = this.events.map((e) => (waits.includes(e.step) ? { ...e, step: 0 } : e));
      // If the replay differs or fails, the run has used one of the signals.
      const without = await this.replay([...events, event], [...this.turns, commands]).catch(() => undefined);
      if (!without) continue;
      if (!commands.some(({ kind }) => kind === Kind.Return || kind === Kind.Fail)) all.filter((command) => isClaim(command) && waits.includes(command.step)).forEach(reportRewind);
      this.events = events;
      execution = without;
      waits.forEach(reclaim);
      if (waits === claims) break;
    }
    check(commands);
    const { length } = this.events;
    const due = length < alwaysReplayed || (length & (length - 1)) === 0;
    const continues = commands.some(({ kind, flags }) => kind === Kind.Sleep && flags & Flag.Marker); // a marker ends at once
    if ((due && !continues) || commands.some(isEnd)) {
      await this.replay([...this.events, event], [...this.turns, commands]);
    }
    this.events.push(event);
    this.turns.push(commands);
    this.settings = new Map(execution.settings);
    this.execution = execution;
    return commands;
  }

  /** Delivers events that end with a query to a copy of the run, and returns the answer. */
  async read(events: JournalEvent[]): Promise<Command> {
    const reader = await this.replay(this.events, this.turns);
    return (await reader.deliver(events, false)).at(-1)![0]!;
  }

  private async replay(events: JournalEvent[], turns: Command[][]): Promise<Execution> {
    const execution = new Execution(this.setup, new Map(this.settings));
    let step = 1;
    for (const [turn, all] of (await execution.deliver(events, true)).entries()) {
      const got = all.filter((command) => !isClaim(command));
      const recorded = turns[turn]!;
      for (let i = 0; i < Math.max(recorded.length, got.length); i++) {
        if (!isDeepStrictEqual(compared(recorded[i]), compared(got[i]))) {
          const difference = `the journal has [${describe(recorded[i])}], but a replay has [${describe(got[i])}]`;
          throw new Error(`diverged at step ${step}: ${difference}; a workflow must not depend on global variables (and a test must import @weir/sdk/testing before libraries that use Math.random)`);
        }
        if (isStep(got[i]!)) step++;
      }
    }
    return execution;
  }
}

/** Omits the headers of a fetch, in which clients send telemetry. */
function compared(command: Command | undefined): Command | undefined {
  return command?.kind === Kind.Request && !command.effect.target ? { ...command, effect: { ...command.effect, headers: [] } } : command;
}

/** A replay cannot see a variable that only a later turn uses, so a run is never rewound silently. */
function reportRewind({ flags, step, effect: { target } }: Command): void {
  if (flags & Flag.Failed) {
    throw new Error(`signal "${target}" went to a branch that had lost a race (step ${step}), and it is unclear whether the new wait wants that signal or another; await the branch's result before or instead of that wait`);
  }
  console.warn(`[weir:unread-signal] signal "${target}" was taken back from a branch that had lost a race, which undoes any change that it made to variables; use a signal handler or a wait with a timeout`);
}

function describe(command: Command | undefined): string {
  if (!command) return "wait for an earlier step";
  const { target, key, value, topicOrToken, delay, headers } = command.effect;
  const quoted = [key, value, ...headers.map((header) => header[1])].map((part) => part?.length && JSON.stringify(text(part).slice(0, 200)));
  return [Kind[command.kind].toLowerCase(), target, topicOrToken, ...quoted, delay && `${delay} ms`].filter(Boolean).join(" ");
}
