import type { Point } from "@dagrejs/dagre";
import { Clock, Funnel, Globe, LogIn, LogOut, SquareFunction, Workflow, type LucideIcon } from "lucide-preact";
import { useMemo } from "preact/hooks";
import { Link } from "wouter-preact";
import type { Schemas } from "../../api/client";
import { Empty } from "../../components/Panel";
import { compact, percent, plural, rate } from "../../format";
import { jobPath } from "../../routes";
import { runCount, type Counts } from "../workflows/runs";
import { arrange, box, route } from "./layout";

type View = Schemas["GraphView"];

export const loadColors = {
  busy: { label: "Busy", color: "--heat" },
  backpressure: { label: "Backpressured", color: "--violet" },
};

const icons: Record<string, LucideIcon> = {
  ingress: LogIn,
  egress: LogOut,
  schedule: Clock,
  step: Funnel,
  workflow: Workflow,
  function: SquareFunction,
};

interface Props {
  view: View;
  runs: Counts;
}

/** Nodes without an edge are listed in a grid, because the layout would put them all in one column. */
export function Graph({ view, runs }: Props) {
  const ends = new Set(view.edges?.flatMap((e) => [e.from, e.to]));
  const connected = (view.nodes ?? []).filter((n) => ends.has(n.id));
  // Every job has an HTTP source. It is shown after its first use.
  const others = (view.nodes ?? []).filter((n) => !ends.has(n.id) && n.kind !== "http");
  if (!connected.length && !others.length) return <Empty title="The job has no dataflow yet" />;
  return (
    <>
      {connected.length > 0 && <Flow view={{ ...view, nodes: connected }} runs={runs} />}
      {others.length > 0 && (
        <div class="unconnected">
          <p class="muted">Connections appear after a message has used them</p>
          {others.map((node) => (
            <Node key={node.id} node={node} view={view} runs={runs} />
          ))}
        </div>
      )}
    </>
  );
}

function Flow({ view, runs }: Props) {
  const shape = JSON.stringify(view.edges?.map((e) => [e.from, e.to]));
  const graph = useMemo(() => arrange(view.edges ?? []), [shape]);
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
              <title>{`${edge.from} → ${edge.to}: ${plural(edge.count, "message")}`}</title>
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
        {view.nodes?.map((node) => {
          const { x, y } = graph.node(node.id) as Point;
          return (
            <foreignObject key={node.id} x={x - box.width / 2} y={y - box.height / 2} {...box}>
              <Node node={node} view={view} runs={runs} />
            </foreignObject>
          );
        })}
      </svg>
    </div>
  );
}

function pageOf(job: string, { kind, name }: Schemas["GraphNode"]): string | undefined {
  if (kind === "function") return jobPath(job, "keys", { function: name });
  if (kind === "workflow") return jobPath(job, "workflows", { workflow: name });
  return kind === "service" ? jobPath(job, "pending") : undefined;
}

function Node({ node, view, runs }: Props & { node: Schemas["GraphNode"] }) {
  const Icon = icons[node.kind] ?? Globe;
  const page = pageOf(view.job, node);
  const load = node.backpressure > node.busy ? "backpressure" : "busy";
  const counts = node.kind === "workflow" ? runs.filter((c) => c.workflow === node.name) : [];
  const paused = runCount(counts, "paused");
  const alarm = paused ? `${compact(paused)} paused` : node.failures && `${compact(node.failures)} failed`;
  const figures = [rate(node.inRate || node.outRate)];
  if (node.gaveUp) figures.push(`${compact(node.gaveUp)} gave up`);
  if (counts.length) figures.push(`${compact(runCount(counts, "running"))} running`);
  if (node[load] > 0) figures.push(`${percent(node[load])} ${load}`);
  return (
    <div
      class="node"
      style={{ "--load": node[load], "--load-color": `var(${loadColors[load].color})` }}
      title={[node.name, ...(node.topics ?? []), ...figures].join("\n")}
    >
      <span class="muted">
        {!!alarm && <span class="alarm">{alarm}</span>}
        <Icon />
        {node.kind}
      </span>
      <strong>{page ? <Link href={page}>{node.name}</Link> : node.name}</strong>
      <span class="muted">{view.seconds ? figures.join(" · ") : "not measured"}</span>
    </div>
  );
}
