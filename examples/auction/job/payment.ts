// After an auction: wait for the winner, charge, ship, and refund if a step fails.
import * as weir from "@weir/sdk";
import type { Outcome } from "./model.ts";

interface Sale {
  lot: string;
  buyer: string;
  amount: number;
}

const payWithinMs = 24 * 3_600_000;
const backoffice = weir.service("backoffice");
const salesTable = weir.config("salesTable", "false");

async function collect(wf: weir.Workflow, sale: Sale): Promise<Outcome> {
  if (!(await Promise.race([wf.signal("pay"), wf.sleep(payWithinMs)]))) return "unpaid";
  const post = (path: string) => wf.request(backoffice, { path, body: sale });
  try {
    if (!(await post("/charges")).ok) return "declined";
    if ((await post("/shipments")).ok) return "paid";
  } catch (error) {
    // After a CallError the charge may have succeeded, so refund it.
    if (!(error instanceof weir.CallError)) throw error;
  }
  if (!(await post("/refunds")).ok) throw new weir.TerminalError(409, "The refund was refused.");
  return "refunded";
}

weir.workflow("auction/payment", { input: weir.json<Sale>() }, async (wf, sale) => {
  const status = await collect(wf, sale);
  await wf.call("auction/lot#settle", sale.lot, { status });
  if (salesTable.get(wf) === "true") wf.emit("sales", sale.lot, { ...sale, status });
  return { status };
});
