import { Graph as Layout, layout, type EdgeLabel, type GraphLabel, type NodeLabel, type Point } from "@dagrejs/dagre";
import { Clock, Funnel, Globe, LogIn, LogOut, SquareFunction, type LucideIcon } from "lucide-preact";
import { useMemo } from "preact/hooks";
import { Link } from "wouter-preact";
import type { Schemas } from "../../api/client";
import { Empty } from "../../components/Panel";
import { percent, rate } from "../../format";
import { jobPath } from "../../routes";

type View = Schemas["GraphView"];

export const loadColors = {
  busy: { label: "Busy", color: "--heat" },
  backpressure: { label: "Backpressured", color: "--violet" },
};

const box = { width: 184, height: 78 };
const loopHeight = 26;
const icons: Record<string, LucideIcon> = {
  ingress: LogIn,
  egress: LogOut,
  schedule: Clock,
  step: Funnel,
  function: SquareFunction,
};

function arrange({ nodes, edges }: View) {
  const graph = new Layout<GraphLabel, NodeLabel, EdgeLabel>();
  const room = edges?.some((e) => e.from === e.to) ? loopHeight + 18 : 24;
  graph.setGraph({ rankdir: "LR", ranksep: 60, nodesep: room, marginx: 24, marginy: room });
  for (const node of nodes ?? []) graph.setNode(node.id, { ...box });
  for (const { from, to } of edges ?? [])
    if (from !== to) graph.setEdge(from, to, { width: 44, height: 20, labelpos: "c" });
  layout(graph);
  return graph;
}

/** Returns the path of an edge and the position of its label. */
function route(graph: ReturnType<typeof arrange>, { from, to }: Schemas["GraphEdge"]): { path: string; label: Point } {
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
  const { x, y } = edge as Point;
  // The label goes on the outside of the bend.
  const label = { x, y: y > (source.y + target.y) / 2 + 1 ? y + 16 : y - 8 };
  return { path: `${curves.join(" ")} h${Math.sign(side) * 4}`, label };
}

/** Every job has an HTTP source. It is shown after its first use. */
const withoutUnused = (view: View): View => ({
  ...view,
  nodes: (view.nodes ?? []).filter((n) => n.kind !== "http" || view.edges?.some((e) => e.from === n.id)),
});

export function Graph(props: { view: View }) {
  const view = withoutUnused(props.view);
  const shape = JSON.stringify([view.nodes?.map((n) => n.id), view.edges?.map((e) => [e.from, e.to])]);
  const graph = useMemo(() => arrange(view), [shape]);
  if (!view.nodes?.length) return <Empty title="The job has no dataflow yet" />;
  const { width = 0, height = 0 } = graph.graph();
  const highest = Math.max(1, ...(view.edges ?? []).map((e) => e.rate));
  return (
    <div class="canvas scroll">
      <svg
        class="graph"
        viewBox={`0 0 ${width} ${height}`}
        style={{ maxWidth: `${width}px`, minWidth: `${width * 0.75}px` }}
      >
        <marker
          id="arrow"
          markerUnits="userSpaceOnUse"
          markerWidth="8"
          markerHeight="8"
          refX="2"
          refY="4"
          orient="auto"
        >
          <path d="M0,0 L8,4 L0,8 z" />
        </marker>
        {view.edges?.map((edge) => {
          const { path, label } = route(graph, edge);
          return (
            <g key={`${edge.from} ${edge.to}`}>
              <path
                class={edge.rate ? "edge" : "edge idle"}
                d={path}
                stroke-width={1.2 + (2 * edge.rate) / highest}
                marker-end="url(#arrow)"
              />
              {edge.rate > 0 && (
                <text x={label.x} y={label.y}>
                  {rate(edge.rate)}
                </text>
              )}
            </g>
          );
        })}
        {view.nodes.map((node) => {
          const { x, y } = graph.node(node.id) as Point;
          return (
            <foreignObject key={node.id} x={x - box.width / 2} y={y - box.height / 2} {...box}>
              <Node node={node} view={view} />
            </foreignObject>
          );
        })}
      </svg>
    </div>
  );
}

function Node({ node, view }: { node: Schemas["GraphNode"]; view: View }) {
  const Icon = icons[node.kind] ?? Globe;
  const load = node.backpressure > node.busy ? "backpressure" : "busy";
  const figures = [rate(node.inRate || node.outRate)];
  if (node[load] > 0) figures.push(`${percent(node[load])} ${load}`);
  return (
    <div
      class="node"
      style={{ "--load": node[load], "--load-color": `var(${loadColors[load].color})` }}
      title={[node.name, ...(node.topics ?? []), ...figures].join("\n")}
    >
      <span class="muted">
        <Icon />
        {node.kind}
      </span>
      <strong>
        {node.kind === "function" ? (
          <Link href={jobPath(view.job, "keys", { function: node.name })}>{node.name}</Link>
        ) : (
          node.name
        )}
      </strong>
      <span class="muted">{view.seconds ? figures.join(" · ") : "not measured"}</span>
    </div>
  );
}
