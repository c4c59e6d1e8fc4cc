package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// The event-time workload counts samples per period in two stages. A sample wanders through a cycle
// of relays, which may fail for a while, before it reaches a stage. The first stage's timers send
// their counts to the second in the same way. No input is late, so each timer must see its whole
// period.
const (
	samplesTopic = "sim-samples"
	totalsTopic  = "sim-totals"
	relayType    = "sim/relay"

	sampleKeys     = 3
	outOfOrderness = 8 // milliseconds, like the periods
)

var stages = []struct {
	name   string
	period int64
}{{"sim/fine", 5}, {"sim/coarse", 20}}

type sample struct {
	time             int64
	stage, key, hops int
	count            int
	stallUntil       int64 // wall clock
}

func (s sample) String() string {
	return fmt.Sprint(s.time, s.stage, s.key, s.hops, s.count, s.stallUntil)
}

func parseSample(text string) (s sample, err error) {
	_, err = fmt.Sscan(text, &s.time, &s.stage, &s.key, &s.hops, &s.count, &s.stallUntil)
	return s, err
}

func sampleKey(n int) string { return fmt.Sprint("e", n) }

func isSampleKey(key []byte) bool { return key[0] == 'e' }

// recordTime returns the timestamp of an input record.
func recordTime(topic string, r Record) int64 {
	var at int64
	if topic == samplesTopic || topic == postingsTopic {
		_, _ = fmt.Sscan(r.Value, &at) // their values start with it
	}
	return at
}

// period identifies one total.
type period struct {
	stage int
	key   string
	last  int64
}

func periodOf(stage int, key string, at int64) period {
	length := stages[stage].period
	return period{stage, key, at/length*length + length - 1}
}

func (w *world) eventTimeFunctions() runtimetest.Module {
	m := runtimetest.Module{{Type: relayType, Run: relay}}
	for i, stage := range stages {
		m = append(m, runtimetest.Function{
			Type: stage.name, States: []string{"open"}, EventTime: &functions.EventTimeSpec{},
			Run: func(c *runtimetest.Call) error { return w.countSamples(c, i) },
		})
	}
	return m
}

func relay(c *runtimetest.Call) error {
	s, err := parseSample(string(c.Value))
	switch {
	case err != nil || s.count == 0:
	case s.hops > 0:
		s.hops--
		c.Send(relayType, sampleKey(s.key+s.hops), []byte(s.String()))
	case c.Now < s.stallUntil:
		return errOrdered
	default:
		c.Send(stages[s.stage].name, sampleKey(s.key), c.Value)
	}
	return err
}

// countSamples is the function of a stage. Its timers have no value.
func (w *world) countSamples(c *runtimetest.Call, stage int) error {
	p, timer := periodOf(stage, c.Key, c.Time), len(c.Value) == 0
	if passed := c.Time <= c.Watermark(); passed != timer {
		w.violate("watermark", "%s/%s has watermark %d at event time %d (timer: %v)", c.Function, c.Key, c.Watermark(), c.Time, timer)
	}
	mark, open := fmt.Sprintf("[%d]", p.last), string(c.States[0])
	if !timer {
		s, err := parseSample(string(c.Value))
		c.Set(0, []byte(open+strings.Repeat(mark, s.count)))
		c.SendAt(c.Function, c.Key, nil, p.last, mark)
		return err
	}
	n := strings.Count(open, mark)
	c.Set(0, []byte(strings.ReplaceAll(open, mark, "")))
	c.Put(totalsTopic, c.Key, fmt.Append(nil, p, n))
	if stage == 0 {
		c.Send(relayType, c.Key, []byte(sample{stage: 1, hops: int(p.last % 3), count: n}.String()))
	}
	return nil
}

func (p *plan) prepareSamples(r *rand.Rand) {
	p.maxDrift = time.Duration(r.IntN(2)*(1+r.IntN(20))) * time.Millisecond
	p.atMost("inputs", maxInputs/6)
}

func (w *world) addSamples(job *functions.Job) {
	w.addTimedInput(job, samplesTopic, totalsTopic, relayType)
}

// addTimedInput adds an ingress with a watermark, and an egress, to a job.
func (w *world) addTimedInput(job *functions.Job, input, output string, targets ...string) {
	in, out := job.Ingresses[0], job.Egresses[0]
	in.ID, in.Watermark = input, functions.Watermark{OutOfOrderness: outOfOrderness * time.Millisecond, MaxDrift: w.plan.maxDrift}
	in.Topics = []functions.IngressTopic{{Topic: input}}
	for _, target := range targets {
		in.Topics[0].Targets = append(in.Topics[0].Targets, typeName(target))
	}
	out.ID, out.Topic, out.Topics = output, output, []string{output}
	job.Ingresses[0].Watermark.Strategy = functions.WatermarkNone
	job.Ingresses, job.Egresses = append(job.Ingresses, in), append(job.Egresses, out)
	job.Modules[0].Retry = functions.Retry{Attempts: 100, Backoff: backoff, MaxBackoff: backoff}
}

// timeline is the model of the event-time workload.
type timeline struct {
	clocks [MaxPartitions]int64
	totals map[period]int
}

// produceSamples writes up to 2 samples to each partition. The partitions' clocks drift apart.
func (w *world) produceSamples() {
	t, r := &w.timeline, w.random
	if t.totals == nil {
		t.totals = map[period]int{}
	}
	for partition := range w.plan.partitions {
		for range r.IntN(3) {
			t.clocks[partition] += r.Int64N(16)
			s := sample{time: t.clocks[partition] + r.Int64N(outOfOrderness+1), key: r.IntN(sampleKeys), hops: r.IntN(4), count: 1}
			if r.IntN(8) == 0 {
				s.stallUntil = time.Now().UnixMilli() + r.Int64N(maxDelayMillis)
			}
			t.totals[periodOf(0, sampleKey(s.key), s.time)]++
			t.totals[periodOf(1, sampleKey(0), s.time)]++
			w.produceSample(partition, s)
		}
	}
}

// closePeriods moves every partition's watermark past all periods.
func (w *world) closePeriods() {
	for partition := range w.plan.partitions {
		w.produceSample(partition, sample{time: slices.Max(w.timeline.clocks[:]) + 2*outOfOrderness + stages[1].period})
	}
}

func (w *world) produceSample(partition int, s sample) {
	w.scheduler.note("sample in partition %d: %s", partition, s)
	w.logs.produceTo(samplesTopic, partition, Record{sampleKey(partition), s.String()})
}

func (w *world) totals() []Record { return slices.Concat(w.logs.topics[totalsTopic]...) }

// judgeTotals checks that each period has fired once, with all of its samples.
func (w *world) judgeTotals() {
	var got, want []string
	for _, r := range w.totals() {
		got = append(got, r.Value)
	}
	for p, n := range w.timeline.totals {
		want = append(want, fmt.Sprint(p, n))
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		w.violate("watermark", "the totals are %v, but the samples make %v", got, want)
	}
}

// checkWatermarks checks that no watermark decreases from one manifest to the next.
func (w *world) checkWatermarks(m, last *checkpoint.Manifest) {
	if last == nil || last.EventTime == nil {
		return
	}
	for function, before := range last.EventTime.Watermarks {
		if m.EventTime == nil || m.EventTime.Watermarks[function] < before {
			w.violate("watermark", "manifest %d has %+v after %+v", m.Number, m.EventTime, last.EventTime)
		}
	}
}
