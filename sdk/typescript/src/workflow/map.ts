// A map with a concurrency limit.
import { CancelledError } from "./result.ts";
import type { Run } from "./run.ts";

export async function mapLimited<T, R>(run: Run, items: T[], body: (item: T, index: number) => R | Promise<R>, limit: number): Promise<R[]> {
  const results = items.map(() => undefined as R);
  const cancellable = run.lifecycle.cancellable();
  let next = 0;
  let failure: { error: unknown } | undefined;
  const work = async () => {
    while (next < items.length && !failure) {
      const index = next++;
      try {
        if (cancellable && run.lifecycle.cancelled()) throw new CancelledError();
        results[index] = await body(items[index]!, index);
      } catch (error) {
        failure ??= { error };
      }
    }
  };
  const workers = [];
  while (workers.length < limit && next < items.length && !failure) {
    const blocked = run.afterBranch(); // an item that fails at once keeps the next from starting
    workers.push(work());
    await blocked;
  }
  await Promise.all(workers);
  if (failure) throw failure.error;
  return results;
}
