// After an auction: wait for the winner, charge, ship, and refund if a step fails or the run is cancelled.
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
  if (!(await wf.signal("pay", { timeout: payWithinMs }))) return "unpaid";
  const post = (path: string) => wf.request(backoffice, { path, body: sale });
  const refund = async () => {
    if (!(await post("/refunds")).ok) throw new weir.TerminalError(409, "The refund was refused.");
  };
  // Registered first, because a charge that fails with a CallError may still have succeeded.
  const withdraw = wf.compensate(refund);
  let outcome: Outcome = "refunded";
  try {
    if (!(await post("/charges")).ok) outcome = "declined";
    else if ((await post("/shipments")).ok) outcome = "paid";
  } catch (error) {
    if (wf.cancelled || !(error instanceof weir.CallError)) throw error;
  }
  withdraw();
  if (outcome === "refunded") await wf.shield(refund);
  return outcome;
}

weir.workflow("auction/payment", { input: weir.json<Sale>() }, async (wf, sale) => {
  const status = await collect(wf, sale);
  await wf.shield(async () => {
    await wf.call("auction/lot#settle", sale.lot, { status });
    if (salesTable.get(wf) === "true") wf.emit("sales", sale.lot, { ...sale, status });
  });
  return { status };
});
