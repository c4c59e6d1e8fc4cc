// Evaluates expressions, so that tests can compare the engine, the harness and plain Node.js.
import * as weir from "@weir/sdk";

export async function evaluate(code: string): Promise<string> {
  try {
    return JSON.stringify([await (0, eval)(code)]);
  } catch (error) {
    return (error as Error).name;
  }
}

// The build adds only the APIs that the code mentions. This also runs before the edition is declared.
Object.assign(globalThis, { early: (1234.5).toLocaleString(), headers: (init: [string, string][]) => new Headers(init) });

weir.handle("test/evaluate", { input: weir.string }, async (ctx, code) => ctx.reply(await evaluate(code)));
