package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// compare drains one full topic with two binaries by turns, so that what else the machine does meets both, and prints a line per run
// as Go's benchmarks do: `go tool -modfile=tools/go.mod benchstat -col /weir` tells what the change is worth.
func (b *bench) compare(ctx context.Context) error {
	if b.against == "" {
		return errors.New("compare needs -against, the binary to compare -weir with")
	}
	chosen := slices.DeleteFunc(slices.Clone(drains), func(run drain) bool {
		return b.drains != "" && !slices.Contains(strings.Split(b.drains, ","), run.name)
	})
	if len(chosen) == 0 {
		return fmt.Errorf("-drains %q: want some of alo, eo, alo-c and eo-c", b.drains)
	}
	before, err := filepath.Abs(b.against)
	if err != nil {
		return fmt.Errorf("find the other weir: %w", err)
	}
	const source = "compare-in"
	k, err := b.filled(ctx, source, uniform(b.keys))
	if err != nil {
		return err
	}
	defer k.Close()
	defer func() { _ = k.drop(context.WithoutCancel(ctx), source) }() // the next run would do it
	for n := range b.runs {
		for _, run := range chosen {
			for _, binary := range [][2]string{{"before", before}, {"after", b.weir}} {
				one := *b
				one.weir = binary[1]
				name := fmt.Sprintf("compare-%s-%d-%s", run.name, n, binary[0]) // with a consumer group of its own: each begins at the start
				j := job{name: name, parallelism: 1, interval: "auto", delivery: run.delivery, kafka: true, guest: run.guest, source: source}
				found, err := one.drain(ctx, k, j)
				if err != nil {
					return fmt.Errorf("%s, %s: %w", run.text, binary[0], err)
				}
				fmt.Printf("BenchmarkDrain/%s/weir=%s 1 %.0f cpu-ns/record\n", run.name, binary[0], 1e9/found.perCPU)
			}
		}
	}
	return nil
}
