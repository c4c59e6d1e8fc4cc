import { expect } from "@playwright/test";
import { test } from "./fixtures";

test("standbys, alignment and storage requests are shown", async ({ page, ui, cluster }) => {
  const settings = (text: string) => text.replace("parallelism: 2", "standby: 1\n  checkpoints: { aligned: true }");
  await cluster.weir(["deploy", await cluster.project("spare", "spare", { settings })]);
  await cluster.weir(["invoke", "shop/cart", "ann", '{"sku":"tea","qty":1}', "--tenant", "spare"]);
  await ui.open("/jobs/spare");
  await expect(ui.row("Standbys", "tm-")).toContainText("ready");
  await ui.panel("Standbys").scrollIntoViewIfNeeded();
  await ui.screenshot("standbys");

  // The cluster's storage is a directory, whose requests are not counted.
  const stats = await cluster.call<object>("GET", "/v1/jobs/spare/checkpoint-stats");
  const storage = { requestsPerSecond: 48, budget: 50, limiting: true };
  await page.route("**/checkpoint-stats", (route) => route.fulfill({ json: { ...stats, storage } }));
  await ui.link("Checkpoints").press("Enter");
  await expect(ui.panel("Recent checkpoints")).toContainText("aligned after");
  await expect(page.locator(".stats")).toContainText(/0 fallbacks.*48\/s.*limited by the budget of 50\/s/);
  await ui.screenshot("alignment");
});
