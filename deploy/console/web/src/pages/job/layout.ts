// Positions the nodes and edges of the job graph.
import { Graph, layout, type EdgeLabel, type GraphLabel, type NodeLabel, type Point } from "@dagrejs/dagre";
import type { Schemas } from "../../api/client";

type Layout = Graph<GraphLabel, NodeLabel, EdgeLabel>;
type Edge = Pick<Schemas["GraphEdge"], "from" | "to">;

export const box = { width: 184, height: 78 };
const loopHeight = 26;
/** Limits the edges that are laid out in all tries together. */
const edgeBudget = 240;

function place(edges: Edge[]): Layout {
  const graph: Layout = new Graph();
  const room = edges.some((e) => e.from === e.to) ? loopHeight + 18 : 24;
  // An invisible root keeps all sources in the first column.
  graph
    .setGraph({ rankdir: "LR", ranksep: 50, nodesep: room, marginx: 16, marginy: room })
    .setNode("root", { width: 0, height: 0 });
  for (const { from, to } of edges) {
    graph.setNode(from, { ...box }).setNode(to, { ...box });
    if (from !== to) graph.setEdge(from, to, { width: 44, height: 20, labelpos: "c" });
    if (!edges.some((e) => e.to === from)) graph.setEdge("root", from, { weight: edges.length });
  }
  layout(graph);
  return graph.removeNode("root");
}

export function crossings(graph: Layout): number {
  const segments = graph.edges().flatMap((e) => {
    const points = [
      graph.node(e.v) as Point,
      ...(graph.edge(e).points ?? []).slice(1, -1),
      graph.node(e.w) as Point,
    ].sort((a, b) => a.x - b.x);
    return points.slice(1).map((right, i) => ({ left: points[i]!, right }));
  });
  return segments.flatMap((a) =>
    segments.filter((b) => a.left.x === b.left.x && a.left.y < b.left.y && a.right.y > b.right.y),
  ).length;
}

/** The result of dagre depends on the order of the edges, so this tries several and keeps the best. */
export function arrange(edges: Edge[]): Layout {
  let best = place(edges);
  for (let i = 1; i < Math.min(2 * edges.length, edgeBudget / edges.length) && crossings(best) > 0; i++) {
    const rotated = [...edges.slice(i >> 1), ...edges.slice(0, i >> 1)];
    const next = place(i % 2 ? rotated.reverse() : rotated);
    if (crossings(next) < crossings(best)) best = next;
  }
  return best;
}

/** Returns the path of an edge and the position of its label. */
export function route(graph: Layout, { from, to }: Edge): { path: string; label: Point } {
  const source = graph.node(from) as Point,
    target = graph.node(to) as Point;
  if (from === to) {
    const top = source.y - box.height / 2;
    return {
      path: `M${source.x + 24},${top} c0,-${loopHeight} -48,-${loopHeight} -48,-2`,
      label: { x: source.x, y: top - loopHeight },
    };
  }
  const edge = graph.edge(from, to);
  const side = (Math.sign(target.x - source.x) * box.width) / 2;
  // Opposite edges attach at different heights, so that their arrows stay apart.
  const shift = graph.hasEdge(to, from) ? Math.sign(edge.y! - graph.edge(to, from).y!) * 18 : 0;
  const points = [
    { x: source.x + side, y: source.y + shift },
    ...(edge.points ?? []).slice(1, -1),
    { x: target.x - side * 1.12, y: target.y + shift },
  ];
  const curves = points.map(({ x, y }, i) => {
    const previous = points[i - 1];
    if (!previous) return `M${x},${y}`;
    const middle = (previous.x + x) / 2;
    return `C${middle},${previous.y} ${middle},${y} ${x},${y}`;
  });
  return { path: `${curves.join(" ")} h${Math.sign(side) * 4}`, label: edge as Point };
}
