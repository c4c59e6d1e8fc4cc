package integration_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// sumsJob returns a job of windowSums that takes event times from the records' timestamps.
func sumsJob(c *runtimetest.Cluster, tasks int, w abi.Windows, watermark functions.Watermark) *functions.Job {
	job := (&windowJob{Cluster: c}).spec(w)
	job.Parallelism, job.Ingresses[0].Topics[0].Steps, job.Ingresses[0].Watermark = tasks, nil, watermark
	return job
}

// randomInput writes records that are at most disorder behind the newest one, so none may be late.
// Most times are on a multiple of 10 or next to it, like the boundaries of the windows.
type randomInput struct {
	*kafkaInput
	random          *rand.Rand
	partitions      int32
	clock, disorder int64
	committed, open map[string][]int64 // event times by key; open is nil outside a transaction
}

func (in *randomInput) record(client *kgo.Client, partition int32, model map[string][]int64) {
	in.clock = max(in.clock, in.clock/10*10+10*in.random.Int64N(3)+[]int64{-1, 0, 0, 1}[in.random.IntN(4)])
	key, at := fmt.Sprint("k", in.random.IntN(2)), in.clock-in.disorder*in.random.Int64N(2)
	in.write(client, partition, key, at)
	model[key] = append(model[key], at)
}

func (in *randomInput) endTransaction(commit bool) {
	in.check(in.transactional.EndTransaction(in.t.Context(), kgo.TransactionEndTry(commit)))
	for key, times := range in.open {
		if commit {
			in.committed[key] = append(in.committed[key], times...)
		}
	}
	in.open = nil
}

func (in *randomInput) step() {
	switch n, partition := in.random.IntN(20), in.random.Int32N(in.partitions); {
	case n == 0:
		in.partitions++
		in.growTo(in.partitions)
		in.record(in.plain, in.partitions-1, in.committed)
	case n <= 3 && in.open != nil:
		in.endTransaction(n != 1)
	case n <= 5:
		if in.open == nil {
			in.check(in.transactional.BeginTransaction())
			in.open = map[string][]int64{}
		}
		in.record(in.transactional, partition, in.open)
	default:
		in.record(in.plain, partition, in.committed)
	}
	time.Sleep([]time.Duration{0, 0, 30, 400, 1500}[in.random.IntN(5)] * time.Millisecond)
}

func TestLiveInputAndAReplayMatchABatchModel(t *testing.T) {
	windows := []abi.Windows{
		{Kind: abi.WindowSliding, Size: 10, Slide: 10}, {Kind: abi.WindowSliding, Size: 30, Slide: 10}, {Kind: abi.WindowSession, Size: 10},
	}
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				random, w := rand.New(rand.NewPCG(seed, 1)), windows[seed%3]
				in := &randomInput{
					kafkaInput: newKafkaInput(t, 2, seed%2 == 1), random: random, partitions: 2,
					clock: 1000, disorder: 10 * random.Int64N(2), committed: map[string][]int64{},
				}
				watermark := functions.Watermark{OutOfOrderness: time.Duration(in.disorder) * time.Millisecond}
				if seed%4 != 0 {
					watermark.IdleTimeout = time.Second
				}
				live := in.start(windowSums(nil))
				live.Deploy(sumsJob(live, 1+random.IntN(3), w, watermark))
				for step, crash := 0, random.IntN(100); step < 50; step++ {
					if in.step(); step == crash {
						live.Crash()
						live.Start()
					}
				}
				in.endTransaction(true)
				for partition := range in.partitions {
					in.write(in.plain, partition, "end", in.clock+1000)
				}
				var want []string
				for key, times := range in.committed {
					want = append(want, referenceWindows(w, key, times)...)
				}
				settlesOn(t, live, want...)
				replay := in.start(windowSums(nil))
				replay.Deploy(sumsJob(replay, 1+random.IntN(3), w, watermark))
				settlesOn(t, replay, want...)
			})
		})
	}
}
