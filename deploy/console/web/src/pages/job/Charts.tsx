import { useQuery } from "@tanstack/preact-query";
import { api, unwrap, type JobProps, type Schemas } from "../../api/client";
import { every, queryClient, withTimeout } from "../../api/queries";
import { Chart } from "../../components/Chart";
import { Loaded } from "../../components/Panel";
import { compact, duration, rate } from "../../format";

type History = Schemas["MetricHistory"];
type Point = Schemas["MetricPoint"];

const historySeconds = 3600;
const seconds = (point: Point): number => Date.parse(point.time) / 1000;

/** Polls the metric history, requesting only the points that it does not have. */
function useHistory({ job }: JobProps) {
  const queryKey = ["metrics", job.uid];
  return useQuery({
    queryKey,
    refetchInterval: every.sample,
    queryFn: async ({ signal }): Promise<History> => {
      const known = queryClient.getQueryData<History>(queryKey)?.points ?? [];
      const params = { path: { job: job.name }, query: { after: known.at(-1)?.time } };
      const added = await unwrap(api.GET("/v1/jobs/{job}/metrics", { params, signal: withTimeout(signal) }));
      const all = [...known, ...(added.points ?? [])];
      return { ...added, points: all.filter((p) => seconds(p) > seconds(all.at(-1)!) - historySeconds) };
    },
  });
}

/** Inserts an empty sample where points are missing, so that no line is drawn across the gap. */
function withGaps({ points, stepSeconds }: History): { time: number; point?: Point }[] {
  return (points ?? []).flatMap((point, i, all) => {
    const time = seconds(point);
    return time - seconds(all[i - 1] ?? point) > 2.5 * stepSeconds
      ? [{ time: time - stepSeconds }, { time, point }]
      : [{ time, point }];
  });
}

const watermarkDelay = (p: Point): number | null => (p.watermark ? Date.parse(p.time) - Date.parse(p.watermark) : null);

export function Charts({ job }: JobProps) {
  return (
    <Loaded query={useHistory({ job })}>
      {(history) => {
        const samples = withGaps(history);
        const times = samples.map((s) => s.time);
        const line = (label: string, color: string, value: (p: Point) => number | null) => ({
          label,
          color,
          values: samples.map(({ point }) => (point?.running ? value(point) : null)),
        });
        return (
          <div class="charts">
            <Chart
              title="Throughput"
              times={times}
              format={rate}
              series={[
                line("Invoked", "--blue", (p) => p.invocationRate),
                line("Ingress", "--violet", (p) => p.inRate),
                line("HTTP", "--heat", (p) => p.requestRate),
                line("Egress", "--green", (p) => p.outRate),
              ]}
            />
            <Chart
              title="Failures"
              times={times}
              format={rate}
              series={[
                line("Invocations", "--red", (p) => p.failureRate),
                line("Service calls", "--amber", (p) => p.callFailureRate),
              ]}
            />
            <Chart title="Lag" times={times} format={compact} series={[line("Records", "--heat", (p) => p.lag)]} />
            <Chart
              title="Latency"
              times={times}
              format={duration}
              series={[line("p99", "--violet", (p) => p.p99Millis || null)]}
            />
            {job.eventTime && (
              <Chart
                title="Watermark"
                times={times}
                format={duration}
                series={[line("Behind the clock", "--green", watermarkDelay)]}
              />
            )}
          </div>
        );
      }}
    </Loaded>
  );
}
