package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/testenv/payments"
	"github.com/weir-run/weir/internal/tools/bench/page"
)

// mixSet is a guest whose functions are reported together.
type mixSet struct {
	name, guest string
	functions   []mixFunction
}

type mixFunction struct{ name, input, work string }

var mixSets = []mixSet{
	{"six", "mix", []mixFunction{
		{"sum", "json", "A plain struct"},
		{"history", "json", "The last 50 events as one value"},
		{"entries", "json", "Map state"},
		{"loose", "json", "`map[string]any`, a time with an offset"},
		{"text", "json", "Regexp, SHA-256, `Sprintf`"},
		{"avro", "avro", "`sum` from Avro"},
	}},
	{"extras", "extras", []mixFunction{
		{"top", "json", "A Go map in state, sorting"},
		{"envelope", "json", "Direct `encoding/json` calls, `RawMessage`, UUIDs"},
		{"geo", "json", "Float statistics, trigonometry"},
		{"sign", "json", "URL and time parsing, HMAC"},
		{"recent", "json", "Scanning a list state of 20"},
		{"invoice", "carts", "Nested input and output"},
	}},
}

var mixInputs = map[string]func() payments.Stream{"json": payments.JSON, "avro": payments.Avro, "carts": payments.Carts}

// chooseMix returns the named sets and functions. A published set must be complete.
func chooseMix(selection string, publish bool) (chosen []mixSet, err error) {
	names := strings.Split(selection, ",")
	var known []string
	for _, set := range mixSets {
		known = append(known, set.name)
		all := set.functions
		set.functions = nil
		for _, f := range all {
			known = append(known, f.name)
			if slices.Contains(names, set.name) || slices.Contains(names, f.name) {
				set.functions = append(set.functions, f)
			}
		}
		if len(set.functions) == 0 {
			continue
		}
		if publish && len(set.functions) < len(all) {
			return nil, errors.New("-mix: only whole sets can be published; add -write=false")
		}
		chosen = append(chosen, set)
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("-mix: unknown name %q; use any of %s", name, strings.Join(known, ","))
		}
	}
	return chosen, nil
}

// The defaults are also the least that a published run may use.
const (
	mixWarmUp = 25 * time.Second
	mixRounds = 3
)

// mixBench compares Weir with Flink on the everyday functions.
type mixBench struct {
	*contest
	selection, baseline string
	warmUp              time.Duration
	rounds              int

	prefix   string // of topics and jobs, because a broker given with -kafka remembers them
	registry string // URL of the schema registry
}

func (c *contest) mixFlags() *mixBench {
	b := &mixBench{contest: c, prefix: fmt.Sprint("mix", time.Now().Unix())}
	flag.StringVar(&b.selection, "mix", "", "run only the everyday functions, where -records is the topic's size: six, extras or function names, comma separated")
	flag.StringVar(&b.baseline, "baseline", "", "another weir binary to compare with: on the functions of -mix, the workflows of -temporal, or else on the counter")
	flag.DurationVar(&b.warmUp, "warm-up", mixWarmUp, "Flink's warm-up with -mix; Weir gets a tenth")
	flag.IntVar(&b.rounds, "rounds", mixRounds, "turns of each system with -mix, -temporal or -baseline")
	return b
}

func (b *mixBench) run(ctx context.Context, kafka string, publish bool) error {
	sets, err := chooseMix(b.selection, publish)
	switch {
	case err != nil:
		return err
	case b.rounds < 1 || b.warmUp < time.Second || b.records < payments.Block:
		return fmt.Errorf("-mix needs at least -rounds 1, -warm-up 1s and -records %d", payments.Block)
	case publish && (b.warmUp < mixWarmUp || b.rounds < mixRounds):
		return errors.New("a shortened run understates Flink and cannot be published; add -write=false")
	}
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]string{"schema": payments.Schema}) // the client retries
	}))
	defer registry.Close()
	b.registry = registry.URL
	flink := b.flink("Mix", "-Dschema="+payments.Schema)
	if b.versions[page.Flink], err = flink.prepare(ctx); err != nil {
		return err
	}
	return b.withKafka(ctx, kafka, func() (err error) {
		for _, set := range sets {
			err = errors.Join(err, b.runSet(ctx, set, flink, publish))
		}
		cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopLimit)
		defer cancel()
		return errors.Join(err, b.kafka.remove(cleanup, of(b.prefix)))
	})
}

// runSet measures and prints a set. A failed function does not stop the others, but prevents publishing.
func (b *mixBench) runSet(ctx context.Context, set mixSet, flink *javaSystem, publish bool) (failed error) {
	weirs, err := b.buildWithEach(ctx, goGuests+set.guest, b.baseline)
	if err != nil {
		return err
	}
	result := page.MixRun{
		Date: time.Now().UTC().Format(time.DateOnly), Machine: page.Machine(), Versions: b.describeVersions(), FlinkHeap: b.heap,
	}
	_, result.Baseline = filepath.Split(b.baseline)
	for _, f := range set.functions {
		row, err := b.runFunction(ctx, f, *flink, weirs)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			b.log.Error("function failed", "function", f.name, "err", err)
			failed = errors.Join(failed, fmt.Errorf("%s: %w", f.name, err))
			continue
		}
		fmt.Printf("%s: %vx; Weir %.0f, Flink %.0f records per CPU-second; %d outputs equal\n",
			f.name, row.Ratio(), row.Weir.Turns, row.Flink.Turns, row.Weir.Compared)
		if row.Baseline != nil {
			fmt.Printf("%s: baseline %.0f\n", f.name, row.Baseline.Turns)
		}
		result.Rows = append(result.Rows, row)
	}
	if len(result.Rows) == 0 {
		return failed
	}
	table, err := result.Table()
	fmt.Print("\n", table, "\n\n")
	if err = errors.Join(failed, err); err != nil || !publish {
		return err
	}
	return storeResult(set.name, result)
}

// mixJob leaves every setting at its default.
const mixJob = `kind: weir.v1/job
spec: {name: %s}
---
kind: weir.v1/module
spec: {file: guest.wasm}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: in, address: embedded, startupPosition: {type: earliest}, %s topics: [{topic: %s, %s targets: [mix/%s]}]}
---
kind: io.statefun.kafka.v1/egress
spec: {id: out, address: embedded, topic: %s, deliverySemantic: {type: exactly-once}}
`

func (b *mixBench) runFunction(ctx context.Context, f mixFunction, flink javaSystem, weirs []*weirSystem) (row page.MixRow, err error) {
	in, blocks := b.prefix+"-"+f.input, b.records/payments.Block
	if f.input == "avro" { // Flink reads it about twice as fast as JSON
		blocks *= 2
	}
	if !b.written[in] {
		if err := b.kafka.Create(ctx, in); err != nil {
			return row, err
		}
		if err := b.kafka.Repeat(ctx, in, payments.Block, blocks, mixInputs[f.input]()); err != nil {
			return row, err
		}
		b.written[in] = true
	}
	id := b.prefix + "-" + f.name
	assign := func(name string) assignment {
		a := b.assign(entry{System: name, Delivery: exactlyOnce, Interval: "1000"}, id+"-"+name, in)
		a.tasks = 1
		return a
	}
	var registry, format string
	if f.input == "avro" {
		registry, format = fmt.Sprintf("schemaRegistry: {url: %q},", b.registry), "format: avro,"
	}
	flink.options = append(slices.Clip(flink.options), "-Dfunction="+f.name)
	runners := []*runner{{assignment: assign("flink"), warmUp: b.warmUp, start: flink.start}}
	for i, w := range weirs {
		start := func(ctx context.Context, a assignment) (process, error) {
			return w.run(ctx, a.dir, a.id, fmt.Sprintf(mixJob, a.id, registry, a.in, format, f.name, a.out), a.brokers)
		}
		runners = append(runners, &runner{assignment: assign(binaryNames[i]), warmUp: b.warmUp / 10, start: start})
	}
	if err := b.kafka.alternate(ctx, runners, b.rounds, blocks*payments.Block); err != nil {
		return row, err
	}
	results, err := b.kafka.compare(ctx, runners)
	if err != nil {
		return row, err
	}
	row = page.MixRow{Name: f.name, Work: f.work, Flink: results[0], Weir: results[1]}
	if b.baseline != "" {
		row.Baseline = &results[2]
	}
	return row, b.kafka.remove(ctx, of(id))
}
