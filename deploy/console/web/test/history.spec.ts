import { expect } from "@playwright/test";
import { cart, test } from "./fixtures";

const job = "recorded";
const key = (name: string, of = job) => cart(name).replace("/jobs/shop", `/jobs/${of}`);
const settings = (text: string) =>
  text
    .replace(
      "parallelism: 2",
      `parallelism: 1
  history: { functions: [shop/cart, shop/stock], last: 20, keepFor: 1h }
  restorePoints: { keepInput: true, omitRequests: ["shop/cart#pay"] }`,
    )
    .replace("attempts: 1", "attempts: 3");
const code = (text: string) => `${text}
weir.handle("shop/cart#pay", { input: weir.string, states: [note] }, (ctx, card) => note.set(ctx, card));
`;

test.beforeAll(async ({ cluster }) => {
  await cluster.weir(["deploy", await cluster.project(job, job, { settings, code })]);
});

test.afterAll(async ({ cluster }) => {
  await cluster.weir(["cancel", job]);
  await cluster.weir(["delete", job]);
});

test("history shows what ran while nobody watched, and leads to receivers and senders", async ({
  page,
  ui,
  cluster,
}) => {
  const failing = '{"sku":"tea","qty":1,"checkout":true}';
  await cluster.weir(["produce", `${job}-orders`, "ann", failing]);
  await expect.poll(() => cluster.weir(["dlq", "list", job])).toContain("the cart is empty");
  await cluster.weir(["state", "set", "shop/cart", "ann", "items", "1", "--job", job]);
  await cluster.weir(["invoke", "shop/cart", "ann", '{"sku":"saffron","qty":3}', "--namespace", job]);

  await ui.open(key("ann"));
  const history = ui.panel("History");
  const entries = history.getByRole("article");
  await expect(entries).toHaveCount(2);
  await expect(history).toContainText("Complete since");
  for (const text of ['{"sku":"saffron","qty":3}', "items 1 → 4", "added saffron", "4 with saffron", "version 1"]) {
    await expect(entries.first()).toContainText(text);
  }
  for (const text of [`${job}-orders[0]@0`, "3 failed attempts", "the cart is empty"]) {
    await expect(entries.last()).toContainText(text);
  }
  await expect(history).toContainText(/4 with saffron.*· Edit.*3 failed attempts/s);
  await page.setViewportSize({ width: 1366, height: 1320 });
  await ui.screenshot("history");

  await ui.link("saffron", entries.first()).press("Enter");
  await expect(entries).toHaveText([/from shop\/cart ann.*total not set → 3/]);
  await ui.link("ann", entries).press("Enter");
  await expect(entries).toHaveCount(2);

  // shop/loyalty has no history.
  await ui.link("ann", entries.first()).first().press("Enter");
  await expect(history.locator("pre")).toContainText(/history:.*shop\/loyalty/s);
});

test("values are hidden from a viewer, and those of omitted requests from everyone", async ({ page, ui, cluster }) => {
  await cluster.weir(["invoke", "shop/cart#pay", "bob", "card-4242", "--namespace", job]);
  await cluster.weir(["state", "delete", "shop/cart", "bob", "note", "--job", job]);
  await cluster.weir(["invoke", "shop/cart", "bob", '{"sku":"oats","qty":1,"noteLength":2}', "--namespace", job]);
  await ui.open(key("bob"));
  const history = ui.panel("History");
  await expect(history.getByRole("article").last()).toContainText(/hidden by omitRequests.*note changed/);
  await expect(history).toContainText("added oats");
  await expect(history).not.toContainText("card-4242");

  const viewer = { name: "history-viewer", role: "viewer", namespace: job };
  const { secret } = await cluster.call<{ secret: string }>("POST", "/v1/tokens", viewer);
  await ui.button("Sign out").click();
  await ui.signIn(secret);
  await expect(history).toContainText("You need the role deployer");
  await expect(page.getByRole("article").first()).toContainText("37 B, not shown");
  await expect(history).not.toContainText(/added oats|with oats|qty/);
  await ui.screenshot("history-viewer");
});

test("a restore links to the history that it rewound, also after the job has stopped", async ({ ui, cluster }) => {
  const order = (sku: string) =>
    cluster.weir(["invoke", "shop/cart", "eve", JSON.stringify({ sku, qty: 1 }), "--namespace", job]);
  await order("honey");
  const point = await cluster.weir(["restore-points", "create", job, "-o", "json"]);
  const { checkpoint } = JSON.parse(point) as { checkpoint: number };
  await order("rice");
  await cluster.weir(["restore", job, "--at", `${checkpoint}`, "--repeated-output", "publish", "--yes"]);
  await cluster.weir(["stop", job]);

  await ui.open(key("eve"));
  const history = ui.panel("History");
  const entries = history.getByRole("article");
  await expect(entries).toHaveText([/replayed.*2 with rice/, /1 with honey/]);
  await ui.screenshot("history-restored");
  await history.getByRole("link", { name: "Show the history at restore point" }).press("Enter");
  await expect(history).toContainText("This is the history in checkpoint");
  await expect(entries).toHaveText([/2 with rice/, /1 with honey/]);
  await expect(history).not.toContainText("replayed");
  await expect(ui.panel("State")).toBeHidden();
  await ui.link("rice", history).press("Enter");
  await expect(entries).toHaveText([/from shop\/cart eve/]);
  await expect(history).not.toContainText("replayed");
  await ui.link("Back to the present").press("Enter");
  await expect(entries).toHaveText([/replayed/]);
});

test("a sleeping job shows its gaps and cut entries, and the page follows an invocation", async ({ ui, cluster }) => {
  const name = "dozing";
  const settings = (text: string) =>
    text.replace(
      "parallelism: 2",
      "autoscale: { min: 0, max: 1, idleAfter: 1s }\n  history: { functions: [shop/cart], last: 2, keepFor: 1h }",
    );
  const state = async () => (JSON.parse(await cluster.weir(["jobs", name, "-o", "json"])) as { state: string }).state;
  await cluster.weir(["deploy", await cluster.project(name, name, { settings })]);
  try {
    for (const noteLength of [1, 2, 100_000]) {
      const order = JSON.stringify({ sku: "tea", qty: 1, noteLength });
      await cluster.weir(["invoke", "shop/cart", "ann", order, "--namespace", name]);
    }
    await expect.poll(state).toBe("sleeping");
    await ui.open(key("ann", name));
    const history = ui.panel("History");
    await expect(history.getByRole("article")).toHaveText([/cut at the size limit.*items 2 → 3/, /items 1 → 2/]);
    await expect(history).toContainText(/items 1 → 2.*· Gap.*1 entry has rotated out/);
    await expect(ui.row("State", "items").locator("pre")).toHaveText("3");
    expect(await state()).toBe("sleeping");

    await ui.invoke({ sku: "salt", qty: 1 }, "4 with salt");
    await expect(history.getByRole("article").first()).toContainText("items 3 → 4");
  } finally {
    await cluster.weir(["cancel", name]);
    await cluster.weir(["delete", name]);
  }
});
