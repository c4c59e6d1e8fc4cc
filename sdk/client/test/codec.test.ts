import assert from "node:assert/strict";
import { test } from "node:test";
import { json } from "../src/codec.js";

test("rounding a decimal logs a warning", (t) => {
  const warn = t.mock.method(console, "warn", () => {}).mock;
  json(new TextEncoder().encode('["1.123456789012345678",0.30000000000000004,1.50,123456789012345.59]'));
  assert.match(String(warn.calls[0]?.arguments[0]), /123456789012345.59 is rounded/);
});
