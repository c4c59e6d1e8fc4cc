import { expect } from "@playwright/test";
import { test } from "./fixtures";

/** A second version, which differs for one cart. */
const code = (source: string) => source.replace("BigInt(order.qty)", 'BigInt(ctx.key === "eve" ? 9 : order.qty)');

test("a job is deployed, upgraded, rolled back, scaled, saved, paused and resumed", async ({ page, ui, cluster }) => {
  const [first, second] = await Promise.all([cluster.project("outlet"), cluster.project("outlet", "outlet", { code })]);
  await ui.open("/");
  await ui.button("Deploy").click();
  await page.getByLabel("Files").setInputFiles(`${first}/module.yaml`);
  await ui.submit();
  await expect(page.getByRole("dialog")).toContainText("module.yaml needs shop.wasm");
  await page.getByLabel("Files").setInputFiles([`${first}/module.yaml`, `${first}/shop.wasm`]);
  await ui.submit();
  await expect(page.getByRole("status")).toContainText(/Deployed outlet version 1.*compatibility: /s);
  await ui.button("Dismiss").click();
  await ui.link("outlet").press("Enter");
  const state = page.locator("h1 + .badge");
  await expect(state).toHaveText("running");

  await ui.link("Versions").press("Enter");
  const current = ui.row("Versions", "current").getByRole("cell");
  const digest = await current.nth(3).innerText();
  await ui.button("Deploy").click();
  await page.getByLabel("Files").setInputFiles(`${second}/shop.wasm`);
  await ui.screenshot("deploy");
  await ui.confirm("Deployed outlet version 2");
  await expect(current.nth(3)).not.toHaveText(digest);
  await ui.button("Roll back").click();
  await ui.confirm("Rolled back outlet to version 1");
  await expect(current.nth(3)).toHaveText(digest);

  await ui.button("Scale").click();
  await page.getByLabel("Number of tasks").fill("1");
  await ui.confirm("Scaled outlet to 1 task");
  await expect(current.nth(2)).toHaveText("1");
  await expect(state).toHaveText("running");
  await current.getByText("Replaced version 1").press("Enter");
  await expect(current.locator(".plan")).toContainText("Changed setting parallelism: 2 → 1");
  await current.getByText("module.yaml").press("Enter");
  await expect(current.locator("del, ins")).toContainText(["-  parallelism: 2", "+  parallelism: 1"]);
  await expect(current.locator("pre").last()).toContainText("memory: 256MiB time: 5s");
  await ui.screenshot("versions");

  await ui.link("Checkpoints").press("Enter");
  await ui.button("Savepoint").click();
  await page.getByLabel("Name").fill("before-sale");
  await ui.confirm("Created savepoint before-sale");
  await expect(ui.row("Savepoints", "before-sale")).toContainText("complete");
  await ui.button("Pause").click();
  await ui.confirm("Paused outlet");
  await expect(state).toHaveText("suspended");
  await ui.link("Overview").press("Enter");
  await expect(page.locator(".stats > div", { hasText: "Lag" }).locator(".figure")).toHaveText("–");
  await ui.button("Resume").click();
  await ui.confirm("Resumed outlet");
  await expect(state).toHaveText("running");
});

test("a shadow shows the key that differs, and is discarded or promoted", async ({ page, ui, cluster }) => {
  const [live, candidate] = await Promise.all([cluster.project("kiosk"), cluster.project("kiosk", "kiosk", { code })]);
  await cluster.weir(["deploy", live]);
  await ui.open("/jobs/kiosk/shadow");
  const start = async () => {
    await ui.button("Start shadow").click();
    await page.getByLabel("Files").setInputFiles(`${candidate}/shop.wasm`);
    await ui.confirm("Started a shadow of kiosk");
  };
  await start();
  await ui.button("Discard").click();
  await ui.confirm("Discarded the shadow");
  await start();
  await cluster.weir(
    ["produce", "kiosk-orders", "--stdin"],
    ["ann", "eve", "bob"].map((key) => `${key} {"sku":"tea","qty":1}\n`).join(""),
  );
  await cluster.weir(["consume", "kiosk-totals", "-n", "3"]);
  await ui.button("Compare now").click();
  await ui.confirm("Started a comparison");
  await expect(ui.panel("Differences").locator("td")).toHaveText(["shop/cart", "eve", "state items", "1", "9"]);
  await expect(ui.panel("Differences").locator("del, ins")).toHaveText(["1", "9"]);
  await ui.screenshot("shadow");
  await ui.button("Promote").click();
  await ui.confirm("Promoted the shadow to version 2");
  await expect(ui.button("Start shadow")).toBeVisible();
});
