import type { ComponentChildren } from "preact";
import type { Tone } from "./Panel";

export function Badge({ tone, children }: { tone?: Tone; children: ComponentChildren }) {
  return <span class={`badge ${tone ?? ""}`}>{children}</span>;
}

const stateTones: Record<string, Tone> = {
  running: "good",
  complete: "good",
  completed: "good",
  waiting: "info",
  pending: "info",
  paused: "error",
  ready: "good",
  loading: "info",
  lagging: "warning",
  created: "info",
  sleeping: "info",
  restarting: "warning",
  reconciling: "warning",
  suspended: "warning",
  unknown: "warning",
  refused: "warning",
  failing: "error",
  failed: "error",
  damaged: "error",
};

/** The state of a job, task, savepoint, run or step. */
export function State({ state }: { state: string }) {
  return (
    <Badge tone={stateTones[state]}>
      <i class="dot" />
      {state}
    </Badge>
  );
}

/** One figure in a `dl.stats`. */
export function Stat({ label, value, note, alarm }: { label: string; value: string; note?: string; alarm?: boolean }) {
  return (
    <div>
      <dt>{label}</dt>
      <dd class={alarm ? "figure alarm" : "figure"}>{value}</dd>
      {note && <dd class="muted">{note}</dd>}
    </div>
  );
}

/** A bar for a share from 0 to 1, followed by its label. */
export function Meter({ share, tone = "info", children }: { share: number; tone?: Tone; children: ComponentChildren }) {
  return (
    <span class={`meter ${tone}`}>
      <span class="track">
        <i style={{ width: `${Math.min(share || 0, 1) * 100}%` }} />
      </span>
      {children}
    </span>
  );
}

export function Legend({ items }: { items: readonly { label: string; color: string }[] }) {
  return (
    <span class="legend">
      {items.map(({ label, color }) => (
        <span key={label}>
          <i style={{ background: `var(${color})` }} />
          {label}
        </span>
      ))}
    </span>
  );
}
