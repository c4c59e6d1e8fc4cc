package integration_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// windowSums has a step that takes "TIME VALUE" or "WATERMARK", and a window function that adds
// the values. The function fails if fails returns true for its handler.
func windowSums(fails func(handler string) bool) runtimetest.Module {
	return runtimetest.Module{{Type: "t/stamp", Run: func(c *runtimetest.Call) error {
		text, value, isRecord := strings.Cut(string(c.Value), " ")
		at, err := strconv.ParseInt(text, 10, 64)
		if !isRecord {
			c.Effect(abi.Op{Kind: abi.Punctuate, Delay: at})
			return err
		}
		c.Effect(abi.Op{Kind: abi.Stamp, Delay: at})
		c.Send("", c.Key, []byte(value))
		return err
	}}, {Type: "t/sum", States: []string{"window:json"}, Run: func(c *runtimetest.Call) error {
		switch handler := string(abi.PseudoHeader(c.Ext, abi.HeaderHandler)); {
		case fails != nil && fails(handler):
			return errors.New("injected failure")
		case handler == abi.HandlerLate:
			c.Put("out", c.Key, fmt.Appendf(nil, "%s late %s", c.Key, c.Value))
			return nil
		case handler == abi.HandlerMerge:
			var pair [2]int
			err := json.Unmarshal(c.Value, &pair)
			c.Set(0, []byte(strconv.Itoa(pair[0]+pair[1])))
			return err
		case handler == abi.HandlerFire:
			var f struct {
				Start, End, Timing int
				Parts              []int
			}
			sum, err := 0, json.Unmarshal(c.Value, &f)
			for _, part := range f.Parts {
				sum += part
			}
			c.Put("out", c.Key, fmt.Appendf(nil, "%s %d-%d/%d %d", c.Key, f.Start, f.End, f.Timing, sum))
			return err
		}
		n, err := strconv.Atoi(strings.TrimSpace(string(c.Value)))
		if sum, _ := strconv.Atoi(string(c.States[0])); err == nil {
			c.Set(0, []byte(strconv.Itoa(sum+n)))
		}
		return err
	}}}
}

// windowJob drives a job of windowSums.
type windowJob struct {
	*runtimetest.Cluster
	t    *testing.T
	want []string
}

func deployWindows(t *testing.T, c *runtimetest.Cluster, w abi.Windows) *windowJob {
	j := &windowJob{Cluster: c, t: t}
	c.Deploy(j.spec(w))
	return j
}

func (j *windowJob) spec(w abi.Windows) *functions.Job {
	job := j.Job("job", "v1", 2, "t/sum")
	module, in := &job.Modules[0], &job.Ingresses[0]
	step, sum := &module.Description.Functions[0], &module.Description.Functions[1]
	module.Retry = functions.Retry{Attempts: 2, Backoff: time.Millisecond, MaxBackoff: time.Millisecond}
	step.Step, in.Topics[0].Steps, in.Watermark.Strategy = true, []functions.TypeName{step.Type}, functions.WatermarkPunctuated
	sum.Handlers = []functions.HandlerSpec{{Name: abi.HandlerFire, Access: abi.AccessInternal}, {Name: abi.HandlerLate, Access: abi.AccessInternal}}
	if sum.States[0].Windows = &w; w.EventTime() {
		sum.EventTime = &functions.EventTimeSpec{}
	}
	return job
}

func (j *windowJob) send(key string, values ...string) {
	var records []runtimetest.Record
	for _, value := range values {
		records = append(records, runtimetest.Record{Key: []byte(key), Value: []byte(value)})
	}
	j.Broker.ProduceRecord("in", records...)
}

func (j *windowJob) watermark(at int) {
	for _, key := range "abcd" { // one for each partition
		j.send(string(key), strconv.Itoa(at))
	}
}

// expect checks the output since the previous call, in any order.
func (j *windowJob) expect(more ...string) {
	j.t.Helper()
	time.Sleep(5 * time.Second)
	var got []string
	for _, r := range j.Broker.Records("out") {
		got = append(got, string(r.Value))
	}
	j.want = append(j.want, more...)
	slices.Sort(got)
	if slices.Sort(j.want); !slices.Equal(got, j.want) {
		j.t.Fatalf("got  %q\nwant %q", got, j.want)
	}
}

// finish checks that no state is left, and stops the cluster.
func (j *windowJob) finish() {
	j.t.Helper()
	if counts, err := j.Jobs.CountState(j.t.Context(), "job", ""); err != nil || slices.ContainsFunc(counts.Functions, func(f jobmanager.FunctionCount) bool { return f.Bytes > 0 }) {
		j.t.Errorf("state is left: %+v, error %v", counts, err)
	}
	j.Stop()
}

// referenceWindows returns the firings for a key's messages, each of which has the value 1.
func referenceWindows(w abi.Windows, key string, times []int64) (firings []string) {
	counts := map[[2]int64]int{}
	slices.Sort(times)
	for i, first := 0, 0; i < len(times); i++ {
		if t := times[i]; w.Kind == abi.WindowSliding {
			for start := t - t%w.Slide; start+w.Size > t; start -= w.Slide {
				counts[[2]int64{start, start + w.Size}]++
			}
		} else if i+1 == len(times) || times[i+1] > t+w.Size {
			counts[[2]int64{times[first], t + w.Size}], first = i+1-first, i+1
		}
	}
	for span, n := range counts {
		firings = append(firings, fmt.Sprintf("%s %d-%d/0 %d", key, span[0], span[1], n))
	}
	return firings
}

func TestWindowsSurviveCrashesAndRescaling(t *testing.T) {
	for _, w := range []abi.Windows{
		{Kind: abi.WindowSliding, Size: 150, Slide: 150, Full: true},
		{Kind: abi.WindowSliding, Size: 50, Slide: 20, Lateness: 30},
		{Kind: abi.WindowSliding, Size: 100, Slide: 10}, // enough slides for the pane cache
		{Kind: abi.WindowSession, Size: 6},
	} {
		t.Run(w.Layout(), func(t *testing.T) {
			onEveryBackend(t, windowSums(nil), func(t *testing.T, c *backed) {
				j, random, times := deployWindows(t, c.Cluster, w), rand.New(rand.NewPCG(1, 2)), map[string][]int64{}
				for round, tasks := range []int{3, 1, 2} {
					for range 150 {
						key, at := fmt.Sprint("k", random.IntN(5)), int64(100*round+2+random.IntN(200))
						times[key] = append(times[key], at)
						j.send(key, fmt.Sprintf("%d %200d", at, 1)) // padded, so that full windows need chunks
					}
					j.send("k0", "350 malformed")
					j.watermark(100 * (round + 1))
					time.Sleep(time.Duration(round) * time.Second)
					c.Crash()
					c.Start()
					running(t, c.Cluster, "job")
					if _, err := c.Jobs.Scale(t.Context(), "job", tasks, jobmanager.DeployOptions{}); err != nil {
						t.Fatal(err)
					}
				}
				j.watermark(1000)
				for key := range times {
					j.want = append(j.want, referenceWindows(w, key, times[key])...)
				}
				if j.expect(); c.Broker.Count("dead") != 3 {
					t.Errorf("%d dead letters, want 3", c.Broker.Count("dead"))
				}
				j.finish()
			})
		})
	}
}

func TestWindowHandlersAreRetriedAndLateMessagesCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failed := map[string]bool{}
		c := start(t, windowSums(func(handler string) bool {
			defer func() { failed[handler] = true }()
			return !failed[handler]
		}))
		j := deployWindows(t, c, abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10, Lateness: 20})
		j.send("k", "1 1", "12 2", "9 4")
		j.watermark(8)
		j.expect()
		j.watermark(19)
		j.expect("k 0-10/0 5", "k 10-20/0 2")
		j.send("k", "3 8")
		j.expect("k 0-10/2 13")
		j.watermark(39)
		j.expect()
		j.send("k", "3 16")
		j.expect("k late 16")
		if view, err := c.Jobs.Job(t.Context(), "job"); err != nil || view.EventTime.Late != 2 || view.Totals.Late["t/sum"] != 1 {
			t.Errorf("want 2 late messages, 1 of them expired: %+v, %+v, error %v", view.EventTime, view.Totals, err)
		}
		j.finish()
	})
}

func TestCountWindowsSplitABatch(t *testing.T) {
	onEveryBackend(t, windowSums(nil), func(t *testing.T, c *backed) {
		j := deployWindows(t, c.Cluster, abi.Windows{Kind: abi.WindowCount, Size: 2, Slide: 2})
		j.send("k", "1 1", "2 2", "3 malformed", "4 4", "5 8", "6 16")
		j.expect("k 1-3/0 3", "k 4-6/0 12")
		j.send("k", "7 32")
		j.expect("k 6-8/0 48")
		j.finish()
	})
}

func TestProcessingTimeWindowsFireEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from := time.Now().UnixMilli() // midnight
		j := deployWindows(t, start(t, windowSums(nil)), abi.Windows{Kind: abi.WindowSliding, Size: 60_000, Slide: 60_000, Early: 1000, ProcessingTime: true})
		span := fmt.Sprintf("k %d-%d", from, from+60_000)
		j.send("k", "0 1", "0 2")
		j.expect(span + "/1 3")
		j.send("k", "0 4")
		j.expect(span + "/1 7")
		time.Sleep(time.Minute)
		j.expect(span + "/0 7")
		j.finish()
	})
}

func TestInvalidOrIncompatibleWindowsAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := deployWindows(t, start(t, windowSums(nil)), abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10})
		j.send("k", "1 1")
		j.expect()
		for want, w := range map[string]abi.Windows{
			"t/sum: the window size or gap is 0s": {Kind: abi.WindowSession},
			"t/sum: the window size is -1":        {Kind: abi.WindowCount, Size: -1},
			"the slide is 20ms":                   {Kind: abi.WindowSliding, Size: 10, Slide: 20},
			"60000 panes of 1ms":                  {Kind: abi.WindowSliding, Size: 60_000, Slide: 7},
			"an offset needs":                     {Kind: abi.WindowSession, Size: 10, Offset: 1},
			"lateness needs event-time windows":   {Kind: abi.WindowCount, Size: 1, Slide: 1, Lateness: 1},
			"is tumbling windows of 10ms in":      {Kind: abi.WindowSliding, Size: 20, Slide: 20},
			"windows under another function name": {Kind: abi.WindowSliding, Size: 10, Slide: 10, Full: true},
		} {
			job := j.spec(w)
			err := job.Validate() // the API does this before it deploys
			if w.Validate() == nil {
				_, err = j.Jobs.Deploy(t.Context(), job, jobmanager.DeployOptions{})
			}
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%+v: got %v, want %q", w, err, want)
			}
		}
		j.Deploy(j.spec(abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10, Lateness: 5}))
		j.watermark(20)
		j.expect("k 0-10/0 1")
		j.finish()
	})
}

func TestStateQueriesShowOpenWindows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := deployWindows(t, start(t, windowSums(nil)), abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10})
		j.send("k", "1 1", "11 1")
		j.expect()
		if counts, err := j.Jobs.CountState(t.Context(), "job", ""); err != nil || counts.Functions[0].Keys != 1 {
			t.Errorf("want 1 key: %+v, error %v", counts, err)
		}
		view, err := j.Jobs.State(t.Context(), "job", functions.TypeName{Namespace: "t", Name: "sum"}, "k", jobmanager.StateRead{Pending: true})
		if err != nil {
			t.Fatal(err)
		}
		if p := view.Pending; p.Total != 2 || !strings.HasPrefix(p.Items[0].Token, "window-") || p.Items[0].ID != "" {
			t.Errorf("want 2 window timers that cannot be edited: %+v", p)
		}
		j.Stop()
	})
}
