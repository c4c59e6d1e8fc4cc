package sim_test

import (
	"flag"
	"fmt"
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
	seedFlag       = flag.Uint64("seed", 0, "replay this seed, with every step told")
	generationFlag = flag.Int("generation", 0, "run only this generation")
	workloadFlag   = flag.Uint64("workload", 0, "with seed: the inputs are those of this workload")
	withoutFlag    = flag.String("without", "", "with seed: parts of its plan that are left out, with commas between them")
	scheduleFlag   = flag.Uint64("schedule", 0, "with seed: other steps of its plan")
	fromFlag       = flag.Uint64("from", 1, "first seed")
	seedsFlag      = flag.Uint64("seeds", 200, "how many seeds")
	inputsFlag     = flag.Uint64("inputs", 5, "how many inputs are each run in several ways")
	replaysFlag    = flag.Uint64("replays", 20, "how many seeds are run twice")
	shardFlag      = flag.Uint64("shard", 0, "which part of the seeds is run here")
	shardsFlag     = flag.Uint64("shards", 1, "in how many parts the seeds are run")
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

// generationOf shares the seeds among the workloads. The modulus is prime, so shards get equal shares.
func generationOf(seed uint64) int {
	switch {
	case *generationFlag != 0:
		return *generationFlag
	case seed%11 == 0:
		return sim.EventTimeGeneration
	case seed%11 == 7:
		return sim.StandbyGeneration
	case seed%11 <= 2:
		return sim.ParcelGeneration
	case seed%11 == 5:
		return sim.CombinedGeneration
	case seed%11 == 10:
		return sim.RegroupGeneration
	}
	return 0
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
	o, without := r.Options, strings.Join(r.Options.Without, ",")
	if o.Broker != nil || !planted.Built {
		tags := ""
		if planted.Built {
			tags = " -tags planted"
		}
		return fmt.Sprintf("go test -v%s ./runtime/internal/sim -run '^TestSeed$' -args -seed %d -workload %d -generation %d -schedule %d -without=%s -kafka=%v",
			tags, r.Seed, o.Workload, o.Generation, o.Schedule, without, o.Broker != nil)
	}
	words := strings.Fields(fmt.Sprintf("make sim SEED=%d GENERATION=%d WORKLOAD=%d SCHEDULE=%d WITHOUT=%s", r.Seed, o.Generation, o.Workload, o.Schedule, without))
	return strings.Join(slices.DeleteFunc(words, func(w string) bool { return strings.HasSuffix(w, "=0") || strings.HasSuffix(w, "=") }), " ")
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
	without := strings.FieldsFunc(*withoutFlag, func(r rune) bool { return r == ',' })
	options := sim.Options{Log: t.Output(), Workload: *workloadFlag, Generation: *generationFlag, Without: without, Schedule: *scheduleFlag}
	if r := run(t, *seedFlag, options); !r.Good() {
		report(t, r)
	}
}

// In this run, a rollback changes the ingress IDs, and the job moves before its next checkpoint.
func TestASavepointKeepsOffsetsUnderEarlierIngressIDs(t *testing.T) {
	if r := simulate(t, 7752, sim.Options{}); !r.Good() {
		report(t, r)
	}
}

func TestNothingIsLostOrDoubledWhateverHappens(t *testing.T) {
	if *seedFlag != 0 {
		return
	}
	var runs, steps, epochs, folds, stale, rings, letters, reads, torn, back, elections, rivals int
	coverage := map[string]int{}
	for seed := range seeds {
		r := simulate(t, seed, sim.Options{Generation: generationOf(seed)})
		for check, n := range r.Coverage {
			coverage[check] += n
		}
		if !r.Good() {
			report(t, r)
		}
		runs++
		steps, epochs, folds, stale = steps+r.Steps, epochs+r.Epochs, folds+r.Folds, stale+r.Stale
		rings, letters, reads, torn, back = rings+r.Rings, letters+r.Letters, reads+r.Reads, torn+r.Torn, back+r.Back
		elections, rivals = elections+r.Elections, rivals+r.Rivals
	}
	t.Logf("%d seeds, %d steps, %d epochs, %d folds, %d late frames", runs, steps, epochs, folds, stale)
	t.Logf("%d delayed messages, %d dead letters, %d reads, %d torn files, %d deleted files back", rings, letters, reads, torn, back)
	t.Logf("%d elections, %d of a second leader ahead of the first epoch", elections, rivals)
	t.Logf("parcel stops and sleeps: %v", coverage)
}

func TestTheSameInputsGiveTheSameStateAndOutputHoweverTheyAreRun(t *testing.T) {
	for input := uint64(1); input <= *inputsFlag; input++ {
		var first *sim.Result
		for seed := range uint64(variantsPerInput) {
			r := simulate(t, input<<16+seed, sim.Options{Workload: input})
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

func TestARunReplaysExactlyFromItsSeed(t *testing.T) {
	for seed := *fromFlag; seed < *fromFlag+*replaysFlag; seed++ {
		options := sim.Options{Generation: generationOf(seed)}
		a, b := simulate(t, seed, options), simulate(t, seed, options)
		if a.Trace != b.Trace || a.Steps != b.Steps {
			t.Errorf("seed %d: %d steps, trace %x; again: %d steps, trace %x", seed, a.Steps, a.Trace, b.Steps, b.Trace)
		}
	}
}
