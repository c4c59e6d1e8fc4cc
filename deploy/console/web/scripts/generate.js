// Generates the client's types from the server's OpenAPI document. Types leave no trace in the
// assets, so an API change needs a rebuild only if the console's source must change.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { URL } from "node:url";
import generate, { astToString } from "openapi-typescript";
import { Server } from "./weir.js";

const dir = mkdtempSync(`${tmpdir()}/weir-console-`);
const server = Server.dev(dir);
try {
  const document = new URL("/v1/openapi.json", await server.printed(/console +(\S+)\n/));
  writeFileSync("src/api/schema.d.ts", astToString(await generate(document)));
} finally {
  await server.kill();
  rmSync(dir, { recursive: true });
}
