import { expect } from "@playwright/test";
import { test } from "./fixtures";

test("the form sends a method, headers and a query as an end user", async ({ page, ui, market }) => {
  await page.goto(market.page("key?function=market/profile&key=ann"));
  await ui.invoke({}, "401");
  await page.getByLabel("Call as").selectOption("A test user");
  await page.getByLabel("Subject").fill("bob");
  await ui.invoke({}, "403");
  await page.getByLabel("Subject").fill("ann");
  await page.getByLabel("Other claims").fill('{"role": "seller"}');
  await page.getByLabel("Method").selectOption("PATCH");
  await page.getByText("Headers and query").click();
  await page.getByLabel("Query").fill("q=a#b");
  for (const [headers, outcome] of Object.entries({
    "X-Note": "Line 1 of the headers",
    "Cookie: a=b": "cannot send the header Cookie",
    "Authorization: Bearer wrong": "401",
    "\nX-Note: 5 €: paid": "PATCH ann seller 5 €: paid a#b",
  })) {
    await page.getByLabel("Headers, one per line").fill(headers);
    await ui.invoke({}, outcome);
  }
  await ui.screenshot("invoke");
});

test("named handlers, changed fields, windows and long errors are readable", async ({ page, ui, market }) => {
  await market.post("lot/vase/bid", { price: 10 });
  await page.goto(market.page("timeline?function=market/lot&key=vase"));
  await expect(page.getByLabel("Handler").locator("option")).toHaveText(["bid", "get", "pay"]);
  await expect(page.getByText("capturing")).toBeVisible();
  await ui.invoke({ price: 12 }, "leading with 12");
  await expect(page.getByRole("article").first().locator("del, ins")).toHaveText(["10", "12"]);
  await ui.screenshot("changes");
  await ui.invoke({}, "500");
  await page.getByLabel("Handler").selectOption("get");
  await expect(page.getByLabel("Method")).toHaveValue("GET");
  await ui.button("Send").press("Enter");
  await expect(ui.panel("Invoke")).toContainText("price 12");

  await page.goto(market.page("key?function=market/volume&key=vase"));
  await expect(ui.panel("State")).toContainText(/12.*Windows cannot be edited/s);
  await expect(ui.panel("Invoke")).toContainText("Closed to HTTP");
  await ui.link("Dead letters").press("Enter");
  await expect(ui.row("Dead letters", "market/lot#bid").locator("summary")).toContainText(/price.*Required" } ]$/);
  await ui.screenshot("letter");
});

test("a stuck payment, a subscription and a crash are visible", async ({ page, ui, market }) => {
  await market.post("lot/clock/pay", {});
  const stream = await fetch(`${market.url}/in/market/lot/clock/get`, { headers: { Accept: "text/event-stream" } });
  await page.goto(market.page());
  await expect(page.locator(".node", { hasText: "payments" })).toContainText("1 failed");
  await expect(page.locator(".stats > div", { hasText: "Subscriptions" }).locator(".figure")).toHaveText("1");
  await ui.screenshot("service");
  await stream.body?.cancel();
  await market.post("lot/clock/bid", { price: 1 }); // commits the failed attempt
  await ui.link("payments").press("Enter");
  await expect(ui.row("Service calls", "clock")).toContainText(/POST \/busy.*503/);
  await expect(ui.row("Held replies", "clock")).toContainText("payment");
  await expect(ui.row("Timers", "clock")).toContainText(/reminder.*market\/lot#pay/);
  await ui.screenshot("pending");
  await page.getByLabel("Function").selectOption("market/stock");
  await expect(ui.panel("Timers")).toContainText("No timer is set");

  await page.goto("about:blank");
  await market.restart();
  await page.goto(market.page("events"));
  await expect(ui.row("Recoveries", "the server or JobManager stopped")).toContainText("recovered in");
  await ui.link("Overview").press("Enter");
  await expect(ui.panel("Tasks")).toContainText("1 restart");
  await expect(page.locator(".unconnected .node")).toHaveCount(7);
  await ui.screenshot("idle");
});
