import assert from "node:assert/strict";
import { test } from "node:test";
import { parseClaims } from "../src/caller.ts";

test("large integer claims keep every digit", () => {
  const claims = parseClaims('{"sub":"a\\":9007199254740993","ids":[9007199254740993,9007199254740991,0.5]}');
  assert.deepEqual(claims, { sub: 'a":9007199254740993', ids: ["9007199254740993", 9007199254740991, 0.5] });
});
