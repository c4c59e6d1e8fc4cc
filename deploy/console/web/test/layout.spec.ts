import { expect, test } from "@playwright/test";
import { arrange, crossings } from "../src/pages/job/layout";

const edges = (text: string) => text.split(" ").map(([from, to]) => ({ from: from!, to: to! }));

test("sources share the first column, and edges cross only if they must", () => {
  const graph = arrange(edges("ae ap ax ha hx if fa aw iw ps sp pa"));
  expect(graph.node("h").x).toBe(graph.node("i").x);
  expect(crossings(graph)).toBe(0);
  expect(crossings(arrange(edges("ha hb ia ib")))).toBe(1);
});
