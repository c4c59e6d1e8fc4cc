package sim_test

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"

	"github.com/weir-run/weir/internal/base/planted"
	"github.com/weir-run/weir/runtime/internal/sim"
)

var (
	seedFlag     = flag.Uint64("seed", 0, "replay this seed, with every step told")
	withFlag     = flag.String("with", "", "operations that every run has, separated by commas")
	onlyFlag     = flag.String("only", "", "the only operations of every run")
	workloadFlag = flag.Uint64("workload", 0, "with seed: the inputs are those of this workload")
	withoutFlag  = flag.String("without", "", "operations that no run has")
	scheduleFlag = flag.Uint64("schedule", 0, "with seed: other steps of its plan")
	fromFlag     = flag.Uint64("from", 1, "first seed")
	seedsFlag    = flag.Uint64("seeds", 250, "how many seeds")
	inputsFlag   = flag.Uint64("inputs", 5, "how many inputs are each run in several ways")
	shardFlag    = flag.Uint64("shard", 0, "which part of the seeds is run here")
	shardsFlag   = flag.Uint64("shards", 1, "in how many parts the seeds are run")
)

// variantsPerInput is in how many ways each input is run: parallelism, intervals, batches, faults.
const variantsPerInput = 10

// TestMain runs goroutines one at a time: what is left of Go's own schedule between two steps is then as good as fixed.
func TestMain(m *testing.M) {
	runtime.GOMAXPROCS(1)
	os.Exit(m.Run())
}

// seeds yields those that are asked for.
func seeds(yield func(uint64) bool) {
	for seed := *fromFlag + *shardFlag; seed < *fromFlag+*seedsFlag; seed += *shardsFlag {
		if !yield(seed) {
			return
		}
	}
}

// selected returns the options that the flags name.
func selected() sim.Options {
	return sim.Options{With: names(*withFlag), Without: names(*withoutFlag), Only: names(*onlyFlag)}
}

func names(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}

// simulate makes the run of a seed in a bubble of its own.
func simulate(t *testing.T, seed uint64, options sim.Options) (result *sim.Result) {
	t.Helper()
	t.Run(fmt.Sprint(seed), func(t *testing.T) {
		cryptotest.SetGlobalRandom(t, seed)
		synctest.Test(t, func(*testing.T) { result = sim.Run(seed, options) })
	})
	return result
}

// replay is the command that makes the same run again, with the limits of this build.
func replay(r *sim.Result) string {
	o, only := r.Options, strings.Join(r.Operations, ",")
	if o.Broker != nil || !planted.Built {
		tags := ""
		if planted.Built {
			tags = " -tags planted"
		}
		return fmt.Sprintf("go test -v%s ./runtime/internal/sim -run '^TestSeed$' -args -seed %d -workload %d -schedule %d -kafka=%v -only %s",
			tags, r.Seed, o.Workload, o.Schedule, o.Broker != nil, only)
	}
	words := strings.Fields(fmt.Sprintf("make sim SEED=%d WORKLOAD=%d SCHEDULE=%d ONLY=%s", r.Seed, o.Workload, o.Schedule, only))
	return strings.Join(slices.DeleteFunc(words, func(w string) bool { return strings.HasSuffix(w, "=0") }), " ")
}

func report(t *testing.T, r *sim.Result) {
	t.Helper()
	t.Errorf("seed %d, check %q: %s\n%s\n\t%s\nreplay with: %s", r.Seed, r.Check, r.Violation, r.Plan, strings.Join(r.Last, "\n\t"), replay(r))
}

func TestSeed(t *testing.T) {
	if *seedFlag == 0 {
		return // others run the seeds
	}
	run := simulate
	if *kafkaFlag {
		run = simulateOverKafka
	}
	options := selected()
	options.Log, options.Workload, options.Schedule = t.Output(), *workloadFlag, *scheduleFlag
	if r := run(t, *seedFlag, options); !r.Good() {
		report(t, r)
	}
}

// In some of these runs, a rollback changes the ingress IDs, and the job moves before its next checkpoint.
func TestASavepointKeepsOffsetsUnderEarlierIngressIDs(t *testing.T) {
	for seed := range uint64(10) {
		if r := simulate(t, seed, sim.Options{Only: []string{"inputs", "redeploys", "moves"}}); !r.Good() {
			report(t, r)
		}
	}
}

// pathSeeds is how many further seeds an operation gets to pass a path that the others have missed.
const pathSeeds = 100

func TestNothingIsLostOrDoubledWhateverHappens(t *testing.T) {
	if *seedFlag != 0 {
		return
	}
	var runs, steps int
	enabled, reached := map[string]int{}, map[string]int{}
	run := func(seed uint64, options sim.Options) {
		r := simulate(t, seed, options)
		if !r.Good() {
			report(t, r)
		}
		runs, steps = runs+1, steps+r.Steps
		for _, name := range r.Operations {
			enabled[name]++
		}
		for path, n := range r.Reached {
			reached[path] += n
		}
	}
	for seed := range seeds {
		run(seed, selected())
	}
	paths := sim.Paths()
	for _, name := range slices.Sorted(maps.Keys(paths)) {
		if *withFlag+*withoutFlag+*onlyFlag != "" && !slices.Contains(names(*withFlag+","+*onlyFlag), name) {
			continue
		}
		for _, path := range paths[name] {
			options := selected()
			options.With = append(options.With, name)
			for seed := uint64(1); seed <= pathSeeds && reached[path] == 0; seed++ {
				run(seed, options)
			}
			if reached[path] == 0 {
				t.Errorf("none of %d runs with the operation %s has passed the path %q", enabled[name], name, path)
			}
		}
	}
	t.Logf("%d runs, %d steps\nruns by operation: %v\npaths: %v", runs, steps, enabled, reached)
}

func TestTheSameInputsGiveTheSameStateAndOutputHoweverTheyAreRun(t *testing.T) {
	for input := uint64(1); input <= *inputsFlag; input++ {
		var first *sim.Result
		for seed := range uint64(variantsPerInput) {
			r := simulate(t, input<<16+seed, sim.Options{Workload: input, Without: []string{"calls", "latest", "restores"}})
			if !r.Good() {
				report(t, r)
				continue
			}
			if first == nil {
				first = r
			}
			if r.State != first.State || r.Output != first.Output {
				t.Errorf("inputs %d: state %x, output %x\n%s\nand state %x, output %x\n%s", input, first.State, first.Output, first.Plan, r.State, r.Output, r.Plan)
			}
		}
	}
}
