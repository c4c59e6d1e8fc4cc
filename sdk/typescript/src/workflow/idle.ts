/**
 * The signals after which the code has neither made a step at once nor waited for the name again. They may sit
 * in promises that continue-as-new would discard.
 */
export class IdleSignals {
  /** By name: whether a race may have read the signal. */
  private readonly idle = new Map<string, boolean>();
  /** The names that have won a race, so the code probably reads them only through races. */
  private readonly raced = new Set<string>();

  add(name: string, wonRace: boolean): void {
    this.idle.set(name, wonRace);
  }

  delete(name: string): void {
    this.idle.delete(name);
  }

  raceDecided(signal: string | undefined): void {
    if (signal) this.raced.add(signal);
    for (const name of this.idle.keys()) this.idle.set(name, true);
  }

  /** Throws if a signal still waits for its race, and warns of the others. */
  report(): void {
    for (const [name, maybeRead] of this.idle) {
      const text =
        `a callback or async function has taken signal "${name}", so it does not carry over; ` +
        "race its promise once more before continueAsNew, or start each wait just before its race";
      if (!maybeRead && this.raced.has(name)) throw new Error(text);
      console.warn(text);
    }
  }
}
