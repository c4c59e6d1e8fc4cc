import { expect } from "@playwright/test";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { buffer } from "node:stream/consumers";
import { test } from "./fixtures";

/** Encodes a Protobuf field of under 128 bytes. */
function field(tag: number[], ...parts: (Buffer | string | number[])[]): Buffer {
  const data = Buffer.concat(parts.map((part) => Buffer.from(part)));
  return Buffer.concat([Buffer.from([...tag, data.length]), data]);
}

/** The result of a remote function that stores JSON in the state "paid". */
function store(json: string): Buffer {
  const value = field([0x1a], field([0x0a], "weir/json"), [0x10, 1], field([0x1a], json));
  return field([0xb2, 0x06], field([0x0a], [0x08, 1], field([0x12], "paid"), value));
}

test("a key of an endpoint with a wildcard is opened, invoked and found", async ({ page, ui, cluster }) => {
  const service = createServer((request, response) => {
    response.setHeader("Content-Type", "application/octet-stream");
    void buffer(request).then((body) => response.end(store(String(body.includes("settle")))));
  });
  await once(service.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(service.address() as AddressInfo).port}/`;
  const endpoint = (functions: string) =>
    `kind: io.statefun.endpoints.v2/http\nspec: {functions: "${functions}", urlPathTemplate: "${url}", protocol: weir}`;
  const dir = mkdtempSync(`${tmpdir()}/weir-console-`);
  const documents = ["kind: weir.v1/job\nspec: {name: bank}", endpoint("bank/*"), endpoint("audit/log")];
  writeFileSync(`${dir}/module.yaml`, documents.join("\n---\n"));
  try {
    await cluster.weir(["deploy", dir]);
    await ui.open("/jobs/bank/keys?function=bank/*"); // the graph links here
    await expect(page.getByLabel("Function").locator("option")).toHaveText(["bank/*", "audit/log"]);
    await page.getByLabel("Name in place of *").fill("order");
    await page.getByRole("searchbox").fill("4711");
    await ui.button("Open key").press("Enter");
    await expect(ui.panel("State")).toContainText("The key has no state");
    await page.getByLabel("Handler").fill("settle");
    await ui.invoke({}, "204");
    await expect(ui.row("State", "paid").locator("pre")).toHaveText("true");

    await ui.link("bank/order").press("Enter");
    await expect(page.getByLabel("Name in place of *")).toHaveValue("order");
    await expect(ui.link("4711", ui.panel("Find a key"))).toBeVisible();
  } finally {
    service.close();
    rmSync(dir, { recursive: true });
    await cluster.weir(["cancel", "bank"]);
  }
});
