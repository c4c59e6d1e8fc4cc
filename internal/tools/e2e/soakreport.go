package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-run/weir/internal/tools/e2e/growth"
)

var errGrew = errors.New("the server takes more and more for the same work: see the report")

// soakAndReport runs a soak and writes its report, also of one that failed after it had begun.
func (w *world) soakAndReport(ctx context.Context) error {
	s, err := w.endure(ctx)
	tell(&s.verdict)
	findings, judged := growth.Judge(s.samples)
	if err == nil {
		err = judged
	}
	if err == nil && slices.ContainsFunc(findings, func(f growth.Finding) bool { return f.Verdict == growth.Grows }) {
		err = errGrew
	}
	if err == nil {
		err = s.enough()
	}
	text, writing := w.soakText(s, findings, err)
	if writing == nil {
		writing = w.writeReport(soakReport, text)
	}
	if writing != nil {
		return errors.Join(err, fmt.Errorf("write the report: %w", writing))
	}
	for _, f := range findings {
		say("%s: %.0f, then %.0f, of %d samples; slope %v: %s", f.Figure, f.Early, f.Late, f.Samples, f.Slope, f.Verdict)
	}
	fmt.Println("soak: " + lastLine(&s.tally, &s.verdict))
	return err
}

// enough reports a soak that was too easy to prove anything.
func (s *soaked) enough() error {
	for _, kind := range slices.Concat(killers, mild) {
		if s.blows[kind] == 0 {
			return fmt.Errorf("there was no blow of the kind: %s", kind)
		}
	}
	rests := 0
	for i := range s.samples {
		if s.samples[i].Rested {
			rests++
		}
	}
	if s.blows[lull] > 0 && rests < growth.LeastRests {
		return fmt.Errorf("%d samples at rest are too few, %d are needed", rests, growth.LeastRests)
	}
	return nil
}

// soakText is the report.
func (w *world) soakText(s *soaked, findings []growth.Finding, failure error) ([]byte, error) {
	var b bytes.Buffer
	outcome := "It passed."
	if failure != nil {
		outcome = "It **failed**: " + failure.Error() + "."
	} else if slices.ContainsFunc(findings, func(f growth.Finding) bool { return f.Verdict != growth.Flat }) {
		outcome = "It passed: nothing is shown to grow, but not everything is shown to be flat."
	}
	fmt.Fprintf(&b, `# Soak

Written by `+"`make soak DURATION=%v`"+`, with seed %d, %d inputs a second, %d times as many in bursts, and Apache Kafka %s. %s

    soak: %s

| blow | times |
|---|---|
`, w.soak, w.seed, w.rate, burstTimes, w.kafka, outcome, lastLine(&s.tally, &s.verdict))
	for _, kind := range slices.Concat(killers, mild, []string{lull}) {
		fmt.Fprintf(&b, "| %s | %d |\n", kind, s.blows[kind])
	}
	b.WriteString("\nLevels, which a tenth of the samples stay below, and their slopes are of the last process for memory, goroutines, files and latency, and of the whole run for disk. A figure at rest has one sample of each lull.\n\n")
	err := growth.Write(&b, findings, s.samples)
	return b.Bytes(), err
}
