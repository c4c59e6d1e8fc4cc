import { test as base, expect, type Locator, type Page } from "@playwright/test";
import { Cluster } from "./cluster";
import { Market } from "./market";

/** The steps that a user takes. Tests use the keyboard where a refresh can move an element during a click. */
class Console {
  constructor(
    private readonly page: Page,
    private readonly cluster: Cluster,
  ) {}

  /** Follows a deep link and signs in. */
  async open(path: string, token = this.cluster.token): Promise<void> {
    await this.page.goto(`${this.cluster.url}/ui${path}`);
    await this.signIn(token);
  }

  async signIn(token: string): Promise<void> {
    await this.page.getByLabel("Access token").fill(token);
    await Promise.all([this.page.waitForEvent("load"), this.page.keyboard.press("Enter")]);
  }

  panel = (name: string): Locator => this.page.getByRole("region", { name, exact: true });
  row = (panel: string, hasText: string): Locator => this.panel(panel).locator("tbody tr").filter({ hasText });
  link = (name: string, scope: Locator | Page = this.page): Locator => scope.getByRole("link", { name, exact: true });
  button = (name: string, scope: Locator | Page = this.page): Locator =>
    scope.getByRole("button", { name, exact: true });

  /** Submits the open dialog. */
  submit = (): Promise<void> => this.page.getByRole("dialog").getByRole("button").last().click();

  async confirm(outcome: string): Promise<void> {
    await this.submit();
    await expect(this.page.getByRole("dialog")).toBeHidden();
    await expect(this.page.getByRole("status")).toHaveText(outcome);
  }

  async invoke(message: object, outcome: string): Promise<void> {
    await this.page.getByLabel("Message").fill(JSON.stringify(message));
    await expect(this.button("Send")).toBeEnabled();
    await this.button("Send").press("Enter");
    await expect(this.panel("Invoke")).toContainText(outcome);
  }

  /** Saves the page in both themes if SCREENSHOTS names a directory. */
  async screenshot(name: string): Promise<void> {
    if (!process.env.SCREENSHOTS) return;
    await expect(this.page.getByText("Loading…")).toHaveCount(0);
    for (const colorScheme of ["dark", "light"] as const) {
      await this.page.emulateMedia({ colorScheme });
      await expect(this.page.locator("html")).toHaveAttribute("data-theme", colorScheme);
      await this.page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${colorScheme}.png`, caret: "initial" });
    }
  }
}

export const cart = (key: string, page = "key"): string =>
  `/jobs/shop/${page}?function=shop/cart&key=${encodeURIComponent(key)}`;

export const test = base.extend<{ ui: Console }, { cluster: Cluster; market: Market }>({
  market: [
    async ({ cluster }, use) => {
      const market = new Market(cluster.servers);
      try {
        await market.start();
        await use(market);
      } finally {
        await market.stop();
      }
    },
    { scope: "worker" },
  ],
  cluster: [
    // eslint-disable-next-line no-empty-pattern -- Playwright requires a destructuring pattern
    async ({}, use) => {
      const cluster = new Cluster();
      try {
        await cluster.start();
        await use(cluster);
      } finally {
        await cluster.stop();
      }
    },
    { scope: "worker" },
  ],
  // Every test also fails on an uncaught exception, a CSP violation or a request to another server.
  ui: async ({ page, cluster }, use, info) => {
    const faults: string[] = [];
    const isOurs = (host: string) => [...cluster.servers.values()].some((server) => server.output.includes(host));
    page.on("pageerror", (error) => faults.push(error.message));
    page.on("console", (line) => /Content Security Policy|Trusted/.test(line.text()) && faults.push(line.text()));
    page.on("request", (request) => isOurs(new URL(request.url()).host) || faults.push(request.url()));
    await use(new Console(page, cluster));
    if (info.status !== "passed") {
      for (const [name, server] of cluster.servers) console.log(`--- ${name}\n${server.output.slice(-1500)}`);
    }
    expect(faults).toEqual([]);
  },
});
