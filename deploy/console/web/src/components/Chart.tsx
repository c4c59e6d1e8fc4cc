import { useContext, useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { time } from "../format";
import { Theme } from "../theme";
import { Legend } from "./Figures";
import { Panel } from "./Panel";

interface Props {
  title: string;
  /** Unix seconds. */
  times: number[];
  /** The colour is a CSS variable. A null value is a gap. */
  series: { label: string; color: string; values: (number | null)[] }[];
  format: (value: number) => string;
}

const height = 150;

/** Returns the indexes of values between two gaps, through which no line passes. */
function isolatedPoints(plot: uPlot, series: number): number[] {
  return [...(plot.data[series] ?? [])].flatMap((value, i, all) =>
    value != null && all[i - 1] == null && all[i + 1] == null ? i : [],
  );
}

function options({ series, format }: Props, element: HTMLElement, onCursor: (index?: number) => void): uPlot.Options {
  const style = getComputedStyle(element);
  const css = (name: string) => style.getPropertyValue(name);
  const axis = { stroke: css("--muted"), font: `11px ${style.fontFamily}`, ticks: { show: false } };
  const clock = (seconds: number, step: number) => new Date(seconds * 1000).toTimeString().slice(0, step < 60 ? 8 : 5);
  return {
    width: element.clientWidth,
    height,
    padding: [10, 26, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false }, sync: { key: "metrics" } },
    hooks: { setCursor: [(plot) => onCursor(plot.cursor.idx ?? undefined)] },
    scales: {
      x: {
        range: ({ data: [times] }) => {
          const last = times[times.length - 1] ?? Date.now() / 1000;
          return [Math.min(times[0] ?? last, last - 60), last];
        },
      },
      y: { range: (_, min, max) => [Math.min(min, 0), Math.max(max * 1.15, 4)] },
    },
    axes: [
      {
        ...axis,
        size: 28,
        space: 80,
        grid: { show: false },
        values: (_, ticks, _axis, _space, step) => ticks.map((t) => clock(t, step)),
      },
      {
        ...axis,
        size: 62,
        space: 26,
        grid: { stroke: css("--line"), width: 1 },
        values: (_, ticks) => ticks.map(format),
      },
    ],
    series: [
      {},
      ...series.map(({ color }, i) => ({
        stroke: css(color),
        width: 1.75,
        fill: i ? undefined : `${css(color)}18`,
        points: { show: false, filter: isolatedPoints, size: 5, fill: css(color) },
      })),
    ],
  };
}

/** A time series. The legend has the values under the pointer, or else the latest. */
export function Chart(props: Props) {
  const { title, times, series, format } = props;
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>();
  const [cursor, setCursor] = useState<number>();
  const theme = useContext(Theme);
  useEffect(() => {
    const element = container.current!;
    const created = (plot.current = new uPlot(
      options(props, element, setCursor),
      [[], ...series.map(() => [])],
      element,
    ));
    const observer = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [theme]);
  useEffect(() => plot.current?.setData([times, ...series.map((s) => s.values)]), [theme, times, series]);
  const items = series.map(({ label, color, values }) => {
    const value = values.at(cursor ?? -1);
    return { color, label: `${label} ${value == null ? "–" : format(value)}` };
  });
  return (
    <Panel title={title} hint={cursor === undefined ? "" : time((times[cursor] ?? 0) * 1000)}>
      <div class="chart-legend">
        <Legend items={items} />
      </div>
      <div class="chart" ref={container} style={{ height: `${height}px` }} />
    </Panel>
  );
}
