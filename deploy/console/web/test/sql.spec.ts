import { expect } from "@playwright/test";
import { readFileSync } from "node:fs";
import { test } from "./fixtures";

test("a viewer queries a checkpoint and a savepoint with SQL", async ({ page, ui, cluster }) => {
  const order = () => cluster.weir(["invoke", "shop/cart", "analyst", '{"sku":"tea","qty":1}', "--tenant", "retail"]);
  await order();
  await cluster.weir(["savepoints", "create", "shop", "--name", "audit"]);
  await order();
  const { secret } = await cluster.call<{ secret: string }>("POST", "/v1/tokens", {
    name: "analyst",
    role: "viewer",
    namespace: "retail",
  });
  await ui.open("/jobs/shop/sql", secret);
  const editor = page.getByRole("textbox", { name: "SQL" });
  const results = ui.panel("Results");
  const cells = results.locator("tbody td");
  const run = async (query: string) => {
    await editor.fill(query);
    await editor.press("Control+Enter");
  };

  await expect(results).toContainText("No results yet");
  await ui.button("Preview").press("Enter");
  await expect(results.getByRole("columnheader")).toContainText(["key", "items", "note"]);
  await ui.screenshot("sql");

  await editor.fill("SELECT ");
  await ui.button("items INTEGER").press("Enter");
  await page.keyboard.insertText(` FROM "shop/cart" WHERE key = 'analyst'`);
  await page.keyboard.press("Control+Enter");
  await expect(cells).toHaveText(["2"]);
  await page.getByLabel("State to query").selectOption("audit");
  await page.reload(); // the URL holds both
  await ui.button("Run").press("Enter");
  await expect(cells).toHaveText(["1"]);

  await run(`SELECT 9223372036854775807 a, -1.5 a, '<img src=x>' b, '=1,"2"' c, NULL d, x'00ff' e`);
  await expect(cells).toHaveText(["9223372036854775807", "-1.5", "<img src=x>", '=1,"2"', "NULL", "x'00ff'"]);
  const [file] = await Promise.all([page.waitForEvent("download"), ui.button("Download CSV").press("Enter")]);
  expect(readFileSync(await file.path(), "utf8")).toBe(
    `\uFEFF"a","a","b","c","d","e"\n9223372036854775807,-1.5,"<img src=x>","'=1,""2""",,"x'00ff'"\n`,
  );

  await run(`SELECT key,\n  '🍵', itmes FROM "shop/cart"`);
  await expect(results.getByRole("alert")).toContainText("line 2, column 8");
  await expect
    .poll(() => editor.evaluate((e: HTMLTextAreaElement) => e.value.slice(e.selectionStart, e.selectionEnd)))
    .toBe("itmes");
  await ui.screenshot("sql-error");

  const endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)";
  await run(`${endless} SELECT max(i) FROM n`);
  await expect(results).toContainText("Running…");
  await Promise.all([page.waitForEvent("requestfailed"), ui.button("Cancel", ui.panel("Query")).press("Enter")]);
  await run(`${endless} SELECT i FROM n`);
  await expect(results).toContainText("Only the first 10,000 rows");
  await run("SELECT 1 WHERE 0");
  await expect(results).toContainText("The query returned no rows");
});
