package integration_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// wordSteps splits records into words, drops "the", and counts the others. The word "bad" fails the
// second step until repaired is set.
func wordSteps(repaired *atomic.Bool) runtimetest.Module {
	return runtimetest.Module{
		{Type: "t/split", Step: true, Run: func(c *runtimetest.Call) error {
			for word := range strings.FieldsSeq(string(c.Value)) {
				if strings.HasPrefix(word, "#") {
					c.Put("out", word, []byte(word))
				} else {
					c.Send("", word, []byte(word))
				}
			}
			return nil
		}},
		{Type: "t/filter", Step: true, Run: func(c *runtimetest.Call) error {
			if c.Key == "bad" && !repaired.Load() {
				return errors.New("bad word")
			}
			if c.Key != "the" {
				c.Send("", c.Key, c.Value)
			}
			return nil
		}},
		{Type: "t/count", States: []string{"n"}, Run: func(c *runtimetest.Call) error {
			c.SetInt(0, c.Int(0)+1)
			c.Put("out", c.Key, fmt.Appendf(nil, "%s%d", c.Value, c.Int(0)))
			return nil
		}},
	}
}

func wordJob(t *testing.T, c *runtimetest.Cluster, distribution string) *functions.Job {
	job := c.Job("job", "v1", 3, "t/count")
	topic := &job.Ingresses[0].Topics[0]
	topic.Steps, topic.Distribution = typeNames(t, "t/split", "t/filter"), distribution
	return job
}

func TestDistributionsSelectTheInstances(t *testing.T) {
	for distribution, want := range map[string]string{
		functions.DistributeByKey:     "a1 b1 a2 c1",
		functions.DistributeForward:   "a1 b2 a3 c4",
		functions.DistributeRebalance: "a1 b1 a1 c2",
		functions.DistributeBroadcast: strings.Repeat("a1 b2 a3 c4 ", 3),
	} {
		t.Run(distribution, func(t *testing.T) {
			onEveryBackend(t, wordSteps(nil), func(t *testing.T, c *backed) {
				c.Deploy(wordJob(t, c.Cluster, distribution))
				c.Broker.Produce("in", "", []byte("a the b a c"))
				settlesOn(t, c.Cluster, strings.Fields(want)...)
			})
		})
	}
}

func TestARecordThatFailsInAStepHasNoEffectsAndCanBeSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var repaired atomic.Bool
		c := start(t, wordSteps(&repaired))
		for _, line := range []string{"a", "a #tag bad", "b"} {
			c.Broker.Produce("in", "", []byte(line))
		}
		c.Deploy(wordJob(t, c, ""))
		settlesOn(t, c, "a1", "b1")
		letter := wait(t, c, "dead", 1)[0]
		if !strings.Contains(fmt.Sprint(letter.Headers), "step t/filter: bad word") {
			t.Errorf("headers: %v", letter.Headers)
		}
		repaired.Store(true)
		for range 2 {
			c.CallWith(letter.Headers[taskmanager.LetterFunction], functions.KeylessAddress, string(letter.Value), functions.AppendExt(nil, functions.TagIdempotency, []byte("once")))
		}
		settlesOn(t, c, "a1", "b1", "a2", "#tag", "bad1")
	})
}

func TestStepsAssignEventTimesAndWatermarks(t *testing.T) {
	module := append(slices.Clone(rollup), runtimetest.Function{Type: "t/parse", Step: true, Run: func(c *runtimetest.Call) error {
		var verb string
		var at int64
		_, err := fmt.Sscan(string(c.Value), &verb, &at)
		switch verb {
		case "keep":
			c.Effect(abi.Op{Kind: abi.Stamp, Delay: at})
			c.Send("", c.Key, []byte("x"))
		case "drop":
			c.Effect(abi.Op{Kind: abi.Stamp, Delay: at})
		case "mark":
			c.Effect(abi.Op{Kind: abi.Punctuate, Delay: at})
		}
		return err
	}})
	for strategy, lines := range map[string][]string{
		functions.WatermarkBounded:    {"keep 5", "mark 500", "keep 6", "drop 100"},
		functions.WatermarkPunctuated: {"keep 5", "keep 500", "keep 6", "mark 99"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := start(t, module)
			job := rollupJob(c, 2, functions.Watermark{Strategy: strategy})
			job.Ingresses[0].Topics[0].Steps = typeNames(t, "t/parse")
			c.Deploy(job)
			for _, line := range lines {
				settlesOn(t, c)
				for _, key := range []byte(allPartitions) {
					c.Broker.ProduceRecord("in", runtimetest.Record{Key: []byte{key}, Value: []byte(line), Time: time.Now()})
				}
			}
			settlesOn(t, c, "8@99")
		})
	}
}
