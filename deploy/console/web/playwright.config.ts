import { defineConfig } from "@playwright/test";
import { existsSync } from "node:fs";

const candidates = (process.env.PATH ?? "")
  .split(":")
  .flatMap((dir) => ["chromium", "chromium-browser", "google-chrome"].map((name) => `${dir}/${name}`));
const executablePath = process.env.CHROMIUM ?? candidates.find(existsSync);
if (!executablePath) throw new Error("Chromium was not found. Install it, or set CHROMIUM to its path.");

export default defineConfig({
  testDir: "test",
  workers: 1,
  reporter: "list",
  timeout: 120_000,
  expect: { timeout: 45_000 },
  use: {
    viewport: { width: 1366, height: 860 },
    actionTimeout: 45_000,
    screenshot: "only-on-failure",
    launchOptions: {
      executablePath,
      // Only the test's own servers are reachable.
      args: [
        "--disable-gpu",
        "--disable-quic",
        "--no-proxy-server",
        "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
      ],
    },
  },
});
