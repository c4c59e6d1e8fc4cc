import { type Browser, expect, type Page, test } from "@playwright/test";
import { Stack } from "../dev/stack.ts";

const title = "Brass telescope";
const log: string[] = [];
const pageErrors: Error[] = [];
let stack: Stack;

const lot = (page: Page) => page.getByRole("article", { name: title });
const screenshot = (page: Page, name: string) => page.screenshot({ path: `test-results/${name}.png`, animations: "disabled" });

async function visit(browser: Browser): Promise<Page> {
  const page = await browser.newPage();
  page.on("pageerror", (error) => pageErrors.push(error));
  await page.goto(stack.url("page"));
  await expect(page.getByRole("button", { name: "Sign in to bid" })).toHaveCount(3);
  return page;
}

/** Returns the user's access token. */
async function signIn(page: Page, name: string): Promise<string> {
  await page.getByRole("button", { name: "Sign in", exact: true }).click();
  await page.getByLabel("Name").fill(name);
  const exchange = page.waitForResponse(stack.url("issuer") + "/token");
  await page.getByRole("button", { name: "Continue" }).click();
  expect((await exchange).request().postData()).toContain("code_verifier=");
  await expect(page.getByRole("navigation")).toContainText(name);
  return (await (await exchange).json()).access_token;
}

async function bid(page: Page, amount: number): Promise<void> {
  await expect(lot(page).getByRole("button")).toBeEnabled();
  await lot(page).getByLabel("Your bid").fill(String(amount));
  await lot(page).getByRole("button").click();
}

/** Sends a cross-origin request from the page, which sees the status only if CORS allows it. */
function post(page: Page, path: string, token?: string): Promise<number> {
  const headers: Record<string, string> = token ? { authorization: `Bearer ${token}` } : {};
  const request = { url: `${stack.url("data")}/in/auction/${path}`, method: "POST", body: "999", headers };
  return page.evaluate(async (r) => (await fetch(r.url, r)).status, request);
}

test.afterEach(async () => {
  await stack.stop();
  if (test.info().errors.length) console.log(log.join("\n"));
});

test("two users complete an auction while Weir crashes", async ({ browser }) => {
  const calls: [path: string, key: string][] = [];
  stack = new Stack(Number(process.env.AUCTION_PORT ?? 25085), test.info().outputPath("data"), (line) => log.push(line));
  // Weir dies after the first charge has arrived, and before it gets the response.
  await stack.start((path, key) => calls.push([path, key]) === 1 && stack.killWeir("SIGKILL"));
  const [ann, bob] = await Promise.all([visit(browser), visit(browser)]);
  const [annToken, bobToken] = await Promise.all([signIn(ann, "Ann"), signIn(bob, "Bob")]);

  const created = ann.waitForRequest((request) => request.method() === "PUT");
  await ann.getByLabel("Title").fill(title);
  await ann.getByRole("button", { name: "Start auction" }).click();
  const key = (await created).url().split("/").at(-2)!;

  await test.step("bids from a browser and from Kafka appear live", async () => {
    await expect(lot(bob).getByRole("heading")).toHaveText(title);
    await bid(bob, 20);
    await expect(lot(ann).getByRole("listitem")).toHaveText(["Bob $20"]);
    await stack.cli("produce", "phone-bids", key, JSON.stringify({ bidder: { id: "phone", name: "By phone" }, amount: 30 }));
    await expect(lot(bob).getByRole("listitem")).toHaveText(["By phone $30", "You $20"]);
    await bid(bob, 25);
    await expect(lot(bob).getByRole("alert")).toHaveText("Bid at least $31.");
    await bid(bob, 40);
    await expect(lot(ann).getByRole("listitem").first()).toHaveText("Bob $40");
    await screenshot(bob, "bidding");
  });

  await test.step("the rules hold", async () => {
    expect(await post(bob, `lot/${key}/bid`)).toBe(401);
    expect(await post(bob, `lot/${key}/bid`, bobToken.slice(0, -8))).toBe(401);
    for (const path of [`lot/${key}/phone-bid`, `lot/${key}/close`, "activity/all", `payment/${key}:Bob`, `payment/${key}:Bob/cancel`]) {
      expect(await post(bob, path, bobToken), path).toBe(403);
    }
    expect(await post(ann, `payment/${key}:Bob/signal.pay`, annToken)).toBe(403);
  });

  await test.step("the payment, the streams and a pending bid survive kill -9", async () => {
    await lot(ann).getByRole("button", { name: "End auction now" }).click();
    await lot(bob).getByRole("button", { name: "Pay $40" }).click();
    await expect(ann.getByRole("status")).toHaveText("Connecting");
    await ann.getByRole("article", { name: "camera" }).getByRole("button").click();
    await screenshot(bob, "crashed");
    await stack.startWeir();
    for (const page of [ann, bob]) await expect(lot(page).locator(".badge")).toHaveText("Paid");
    await expect(bob.getByRole("article", { name: "camera" }).getByRole("listitem")).toHaveText(["Ann $180"]);
    expect(calls).toEqual([["/charges", calls[0][1]], calls[0], ["/shipments", expect.any(String)]]);
  });

  await expect(bob.getByRole("figure")).toHaveText("Bids in the last 3 minutes: 4");
  const events = async () => (await stack.cli("consume", "auction-events", "--to-end")).match(new RegExp(`(?<=${key}.*"event":")\\w+`, "g"));
  await expect.poll(events).toEqual(["opened", "bid", "bid", "bid", "sold", "paid"]);
  expect(log.join("\n")).not.toContain(bobToken.split(".")[1]);
  expect(pageErrors).toEqual([]);
  await screenshot(bob, "paid");
  await ann.setViewportSize({ width: 390, height: 844 });
  await ann.emulateMedia({ colorScheme: "dark" });
  await screenshot(ann, "phone");

  await test.step("the page renews a refused token, and can switch users", async () => {
    await ann.evaluate((token) => {
      for (const [name, value] of Object.entries(sessionStorage)) sessionStorage.setItem(name, value.replace(token, "stale"));
    }, annToken);
    await ann.getByRole("article", { name: "chair" }).getByRole("button").click();
    await expect(bob.getByRole("article", { name: "chair" }).getByRole("listitem")).toHaveText(["Ann $95"]);
    await ann.getByRole("button", { name: "Sign out" }).click();
    await signIn(ann, "<b>Cy</b>");
  });
});
