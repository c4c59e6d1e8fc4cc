// npm start. It restarts Weir after a kill -9, as a service manager would.
import { once } from "node:events";
import { join } from "node:path";
import { root, Stack } from "./stack.ts";

// With the default, Weir gets its usual HTTP ports, 8088 and 8089.
const stack = new Stack(Number(process.env.AUCTION_PORT ?? 8085), join(root, ".weir"), console.log);
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => void stack.stop());

try {
  await stack.start((path, key) => console.log(`  back office: POST ${path}, Idempotency-Key ${key}`));
  while (stack.weir) {
    console.log(`\nOpen ${stack.url("page")}. To crash Weir, run: kill -9 ${stack.weir.pid}\n`);
    const [, signal] = await once(stack.weir, "exit");
    if (signal !== "SIGKILL") break;
    await stack.startWeir();
  }
} finally {
  await stack.stop();
}
