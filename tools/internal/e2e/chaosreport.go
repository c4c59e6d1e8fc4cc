package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// chaosAndReport runs storms and writes a report, also of a run that failed after it had begun.
func (w *world) chaosAndReport(ctx context.Context) error {
	s, err := w.weather(ctx)
	tell(&s.verdict)
	if writing := w.writeChaos(w.chaosText(s, err)); writing != nil {
		err = errors.Join(err, fmt.Errorf("write the report: %w", writing))
	}
	fmt.Print(w.shortfall(s))
	fmt.Println(s.lineBefore())
	fmt.Println(s.lastLine())
	return err
}

func (w *world) writeChaos(text []byte) error {
	if w.faultless && w.report == "" {
		return nil
	}
	return w.writeReport(chaosReport, text)
}

// lineBefore has what the last line, which programs read, has no place for.
func (s *weathered) lineBefore() string {
	return fmt.Sprintf("wrong clocks %d, partitions that held something back %d", s.skews, s.felt)
}

func (s *weathered) lastLine() string {
	return fmt.Sprintf("chaos: kills %d, stops %d, partitions %d, records %d, lost %d, doubled %d, out of order %d, failover p99 %.1f s",
		s.kills, s.stops, s.cuts, s.verdict.Records, s.verdict.Lost, s.verdict.Doubled, s.verdict.OutOfOrder, percentile(s.failovers, 0.99).Seconds())
}

// percentile is the least of some times that a share of them is not above; 0 of none.
func percentile(all []time.Duration, share float64) time.Duration {
	if len(all) == 0 {
		return 0
	}
	all = slices.Sorted(slices.Values(all))
	return all[int(math.Ceil(share*float64(len(all))))-1]
}

// chaosText is the report.
func (w *world) chaosText(s *weathered, failure error) []byte {
	var b bytes.Buffer
	outcome := "It passed."
	if failure != nil {
		outcome = "It **failed**: " + failure.Error() + "."
	}
	fmt.Fprintf(&b, `Written by `+"`make chaos DURATION=%v`"+`, with seed %d, %d inputs a second, Apache Kafka %s and an election by %s. %s

    %s
    %s

%d storms. A failover is the time from the last kill of a storm that only kills until an input that was given after it has an effect that
is committed. Silence is the longest time in which no effect came at all, from the beginning of a storm until work went on behind it.

| storm | times | silence, median | longest |
|---|---|---|---|
`, w.chaos, w.seed, w.rate, w.kafka, w.election, outcome, s.lineBefore(), s.lastLine(), s.storms)
	for _, kind := range slices.Concat(killings, stops, cuts, skews, others) {
		if all := s.silences[kind]; len(all) > 0 {
			fmt.Fprintf(&b, "| %s | %d | %.1f s | %.1f s |\n", kind, len(all), percentile(all, 0.5).Seconds(), percentile(all, 1).Seconds())
		}
	}
	if shortfall := w.shortfall(s); shortfall != "" {
		b.WriteString("\n" + shortfall)
	}
	return b.Bytes()
}

// shortfall tells in what a run was less than the whole; empty when it was not.
func (w *world) shortfall(s *weathered) string {
	var b strings.Builder
	if w.loopback {
		b.WriteString("It ran on loopback behind a proxy, which holds bytes back where a network loses packets.\n")
	}
	if len(w.machines.leftOut) > 0 {
		fmt.Fprintf(&b, "Left out of the plan, and counted nowhere (%d drawn):\n", s.omitted)
	}
	for _, o := range w.machines.leftOut {
		fmt.Fprintf(&b, "- %v\n", o)
	}
	return b.String()
}
