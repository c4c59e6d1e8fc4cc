package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/weir-run/weir/tools/internal/bench/machine"
)

// runFlink runs the queries in turn in one JVM.
func (b *nexmarkBench) runFlink(ctx context.Context, flink javaSystem, queries ...string) (runs []queryRun, err error) {
	id := b.newID("flink")
	a := assignment{entry: entry{Interval: "1000"}, id: id, in: b.in, out: id, brokers: b.brokers, dir: filepath.Join(b.dir, id), tasks: 1}
	err = os.Mkdir(a.dir, 0o755)
	for i := range queries {
		err = errors.Join(err, b.kafka.Create(ctx, fmt.Sprint(id, "-", i)))
	}
	if err != nil {
		return nil, err
	}
	flink.options = append([]string{"-Dqueries=" + strings.Join(queries, ",")}, flink.options...)
	p, err := flink.start(ctx, a)
	if err != nil {
		return nil, err
	}
	var seconds []float64
	for err == nil && readJSON(filepath.Join(a.dir, "state", "cpu.json"), &seconds) != nil {
		err = errors.Join(p.ended(), pause(ctx, look))
	}
	peak, peakErr := machine.PeakResident(p.pid())
	err = errors.Join(err, peakErr, p.stop())
	for i := 0; i < len(seconds) && err == nil; i++ {
		runs = append(runs, queryRun{CPUSeconds: seconds[i], PeakMB: peak / 1e6})
		runs[i].Output, err = b.drain(ctx, fmt.Sprint(id, "-", i))
	}
	return runs, err
}

// reference returns Flink's runs of all queries. They are cached for each input and program.
func (b *nexmarkBench) reference(ctx context.Context) (runs []queryRun, err error) {
	hash := sha256.New()
	fmt.Fprint(hash, b.input, nexmarkQueries)
	for _, name := range []string{"Nexmark.java", "JsonJob.java", "pom.xml"} {
		text, err := os.ReadFile(filepath.Join(sources, "flink", name))
		if err != nil {
			return nil, err
		}
		hash.Write(text)
	}
	file := filepath.Join(b.cache, fmt.Sprintf("nexmark-%.8x.json", hash.Sum(nil)))
	if readJSON(file, &runs) == nil {
		return runs, nil
	}
	flink := b.flink("Nexmark", "-XX:TieredStopAtLevel=1") // faster for short runs, which are not measured
	if _, err = flink.prepare(ctx); err == nil {
		runs, err = b.runFlink(ctx, *flink, nexmarkQueries...)
	}
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(runs)
	return runs, errors.Join(err, os.WriteFile(file, text, 0o644))
}

func readJSON(file string, into any) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}
