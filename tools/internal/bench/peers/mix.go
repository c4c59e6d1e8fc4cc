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
	"github.com/weir-run/weir/tools/internal/bench/page"
	"github.com/weir-run/weir/tools/internal/bench/peers/tally"
)

// mixSet is a guest whose functions are reported together.
type mixSet struct {
	name, guest string
	setup       setup
	functions   []mixFunction
}

type mixFunction struct{ name, input, work string }

var mixSets = []mixSet{
	{"six", "mix", oneTask, []mixFunction{
		{"sum", "json", "A plain struct"},
		{"history", "json", "The last 50 events as one value"},
		{"entries", "json", "Map state"},
		{"loose", "json", "`map[string]any`, a time with an offset"},
		{"text", "json", "Regexp, SHA-256, `Sprintf`"},
		{"avro", "avro", "`sum` from Avro"},
	}},
	{"extras", "extras", oneTask, []mixFunction{
		{"top", "json", "A Go map in state, sorting"},
		{"envelope", "json", "Direct `encoding/json` calls, `RawMessage`, UUIDs"},
		{"geo", "json", "Float statistics, trigonometry"},
		{"sign", "json", "URL and time parsing, HMAC"},
		{"recent", "json", "Scanning a list state of 20"},
		{"invoice", "carts", "Nested input and output"},
	}},
	{"more", "more", oneTask, []mixFunction{
		{"idle", "json", "Resetting a timer"},
		{"rekey", "json", "A message to a second function"},
		{"median", "json", "Sorting a list state of 30"},
		{"similar", "json", "Edit distance"},
	}},
	{"state", "state", oneTask, stateFunctions},
	{"zipf", "state", skewed, stateFunctions},
	{"cluster", "more", clustered, []mixFunction{{"rekey", "json", "A message to a second function"}}},
	{"disk", "archive", onDisk, []mixFunction{{"archive", "json", "Updating a 640-byte value"}}},
	{"accounts", "accounts", oneTask, []mixFunction{
		{"balance", "json", "A struct of numbers and strings"},
		{"travel", "json", "A struct of floats and a time"},
		{"bill", "json", "A struct with a slice of structs"},
		{"peak", "json", "A slice of numbers"},
		{"weekly", "json", "A map of numbers"},
		{"rising", "json", "A struct with a pointer"},
	}},
	{"apps", "apps", oneTask, []mixFunction{
		{"profile", "json", "A struct with times, a map and a slice"},
		{"throttle", "json", "A slice of times"},
		{"daily", "json", "A map of structs"},
		{"basket", "carts", "A slice of nested structs"},
		{"words", "json", "Splitting text, a map of counters"},
		{"receipt", "json", "Formatting text"},
	}},
}

// weirOnly reports whether a set has no program for Flink.
func (s mixSet) weirOnly() bool { return s.name == "accounts" || s.name == "apps" }

var stateFunctions = []mixFunction{
	{"stats", "json", "Running statistics in floats"},
	{"leaders", "json", "A top-ten list of structs"},
	{"counters", "json", "A JSON map of 20 counters"},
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
			byName := !slices.Contains(known, f.name) // a function's name selects it only in its first set
			if byName {
				known = append(known, f.name)
			}
			if slices.Contains(names, set.name) || byName && slices.Contains(names, f.name) {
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
	mixTurn   = 3 * time.Second
	mixRounds = 3
)

// mixBench compares Weir with Flink on the everyday functions.
type mixBench struct {
	*contest
	selection, profiles string
	warmUp, turn        time.Duration
	steady              time.Duration // the window of -steady
	untrusted           bool

	prefix   string // of topics and jobs, because a broker given with -kafka remembers them
	registry string // URL of the schema registry
}

func (c *contest) mixFlags() *mixBench {
	b := &mixBench{contest: c, prefix: fmt.Sprint("mix", time.Now().Unix())}
	flag.StringVar(&b.selection, "mix", "", "run only the everyday functions, where -records is the topic's size: six, extras, more, state, zipf, cluster, disk, accounts, apps or function names, comma separated")
	flag.StringVar(&b.baseline, "baseline", "", "another weir binary to compare with: with -mix, -json, -nexmark baseline, -workflows or -temporal, or else on the counter")
	flag.DurationVar(&b.warmUp, "warm-up", mixWarmUp, "Flink's minimum warm-up with -mix; Weir gets a tenth")
	flag.BoolVar(&b.untrusted, "untrusted", false, "with -mix, also measure a server that has --untrusted-tenants")
	flag.DurationVar(&b.turn, "turn", mixTurn, "the least time for which a system runs in a round of -mix")
	flag.DurationVar(&b.steady, "steady", 0, "only measure the cost of keeping up with fixed rates, for this long at each; published runs use 10s")
	flag.StringVar(&b.profiles, "profiles", "", "a directory for CPU profiles of Weir with -mix or -steady")
	flag.IntVar(&b.rounds, "rounds", mixRounds, "turns of each system with -mix, -temporal or -baseline")
	return b
}

func (b *mixBench) run(ctx context.Context, kafka, only string, publish bool) error {
	if b.steady != 0 {
		return b.runSteady(ctx, kafka, only, publish)
	}
	sets, err := chooseMix(b.selection, publish)
	switch {
	case err != nil:
		return err
	case b.warmUp < time.Second || b.turn < time.Second || b.records < payments.Block || b.keys < 1 || b.keys > tally.MaxKeys:
		return fmt.Errorf("-mix needs at least -warm-up 1s, -turn 1s and -records %d, and 1 to %d -keys", payments.Block, tally.MaxKeys)
	case only == "" && slices.ContainsFunc(sets, mixSet.weirOnly):
		return errors.New("the sets accounts and apps have no program for Flink; add -only weir -write=false")
	case only != "" && (only != weirName || publish):
		return errors.New("to run -mix without Flink, use -only weir -write=false")
	case publish && (b.warmUp < mixWarmUp || b.turn < mixTurn || b.rounds < mixRounds || b.keys < defaultKeys):
		return errors.New("a shortened run understates Flink and cannot be published; add -write=false")
	}
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]string{"schema": payments.Schema}) // the client retries
	}))
	defer registry.Close()
	b.registry = registry.URL
	var flink *javaSystem
	if only == "" {
		if flink, err = b.prepareFlink(ctx); err != nil {
			return err
		}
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

func (b *mixBench) prepareFlink(ctx context.Context) (flink *javaSystem, err error) {
	// The timeouts outlast the other systems' turns, during which Flink is suspended.
	flink = b.flink("Mix", "-Dschema="+payments.Schema, "-Dflink.heartbeat.timeout=10min", "-Dflink.pekko.ask.timeout=10min",
		"-XX:-UseDynamicNumberOfCompilerThreads") // the warm-up cannot read the time of threads that have ended
	b.versions[page.Flink], err = flink.prepare(ctx)
	return flink, err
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
	switch set.setup {
	case skewed:
		result.Keys = float64(b.keys)
	case onDisk:
		result.Keys, result.StateMemoryMB = float64(b.keys), float64(b.stateMemory())/1e6
	}
	_, result.Baseline = filepath.Split(b.baseline)
	for _, f := range set.functions {
		row, err := b.runFunction(ctx, f, set.setup, flink, weirs)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			b.log.Error("function failed", "function", f.name, "err", err)
			failed = errors.Join(failed, fmt.Errorf("%s: %w", f.name, err))
			continue
		}
		if row.Baseline != nil {
			printBaseline(f.name, row.Weir, *row.Baseline)
		}
		result.Rows = append(result.Rows, row)
	}
	if len(result.Rows) == 0 || flink == nil {
		return failed
	}
	table, err := result.Table()
	fmt.Print("\n", table, "\n\n")
	if err = errors.Join(failed, err); err != nil || !publish {
		return err
	}
	return storeResult(set.name, result)
}

// runFunction measures a function on each Weir binary, and on Flink unless that is nil.
func (b *mixBench) runFunction(ctx context.Context, f mixFunction, s setup, flink *javaSystem, weirs []*weirSystem) (row page.MixRow, err error) {
	in, records, err := b.input(ctx, f, s)
	if err != nil {
		return row, err
	}
	id := fmt.Sprint(b.prefix, "-", f.name, s)
	var runners []*runner
	if flink != nil {
		r := b.newRunner("flink", id, in, s)
		b.useFlink(r, flink, f, s)
		runners = append(runners, r)
	}
	for i, w := range weirs {
		r := b.newRunner(binaryNames[i], id, in, s)
		b.useWeir(r, w, f, s)
		runners = append(runners, r)
	}
	if b.untrusted && s != clustered {
		r := b.newRunner("untrusted", id, in, s)
		b.useWeir(r, weirs[0], f, s, "WEIR_UNTRUSTED_TENANTS=true")
		runners = append(runners, r)
	}
	if err := b.kafka.alternate(ctx, runners, b.rounds, records); err != nil {
		return row, err
	}
	results, err := b.kafka.compare(ctx, runners)
	if err != nil {
		return row, err
	}
	for i, r := range results {
		fmt.Printf("%s on %s: %.0f records per CPU-second (turns: %.0f), %.0f per second; %d outputs compared\n", f.name, runners[i].System, r.PerCPUSecond, r.Turns, r.PerSecond, r.Compared)
	}
	row = page.MixRow{Name: f.name, Work: f.work}
	if flink != nil {
		row.Flink, results = results[0], results[1:]
	}
	row.Weir = results[0]
	if b.baseline != "" {
		row.Baseline = &results[1]
	}
	return row, b.kafka.remove(ctx, of(id))
}
