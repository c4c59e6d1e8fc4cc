import { expect } from "@playwright/test";
import { cart, test } from "./fixtures";

test("weir dev needs no token, explains the first deployment, and remembers the theme", async ({
  page,
  ui,
  cluster,
}) => {
  await page.goto(new URL(cluster.devConsole).origin);
  await expect(page).toHaveURL(cluster.devConsole);
  await expect(page.getByText("weir new counter")).toBeVisible();
  await ui.screenshot("empty");
  await ui.button("Switch theme").click();
  await page.reload();
  await expect(page.locator("html")).toHaveCSS("color-scheme", "dark");
});

test("signing in keeps the deep link, and a viewer can change nothing", async ({ page, ui, cluster }) => {
  const { secret } = await cluster.call<{ secret: string }>("POST", "/v1/tokens", {
    name: "support",
    role: "viewer",
    namespace: "retail",
  });
  await ui.open(cart("ann"), "mistyped");
  await expect(page.getByRole("alert")).toContainText("The token was rejected");
  await ui.screenshot("login");
  await ui.signIn(secret);
  await expect(ui.button("Edit", ui.row("State", "items"))).toBeDisabled();
  for (const name of ["Pause", "Scale", "Deploy", "Send"]) await expect(ui.button(name)).toBeDisabled();
  await ui.link("Cluster").press("Enter");
  await expect(ui.row("Quotas", "retail")).toBeVisible();
  await expect(page.getByText("requires the viewer role in all namespaces")).toBeVisible();
  await ui.button("Sign out").click();
  await expect(page.getByLabel("Access token")).toBeVisible();
});
