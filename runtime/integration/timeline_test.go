package integration_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

var observedType = functions.TypeName{Namespace: "t", Name: "a"}

// observedModule counts each key's messages, which are commands.
var observedModule = runtimetest.Module{
	{Type: "t/a", States: []string{"n:int64", "seen:map[string]string"}, Run: func(c *runtimetest.Call) error {
		c.SetInt(0, c.Int(0)+1)
		switch verb, rest, _ := strings.Cut(string(c.Value), " "); verb {
		case "send":
			c.Send("t/b", rest, []byte("hello"))
		case "put":
			c.Put("out", c.Key, []byte(rest))
			c.Reply(nil)
		case "map":
			c.SetEntry(0, "last", []byte(rest))
		case "later":
			c.SendLater("t/a", c.Key, []byte("put fired"+rest), time.Hour.Milliseconds(), rest)
		case "many":
			for range 1000 {
				c.Put("out", c.Key, nil)
			}
		case "fail":
			return errors.New("poison")
		}
		return nil
	}},
	{Type: "t/b", Run: func(c *runtimetest.Call) error { c.Put("out", c.Key, c.Value); return nil }},
}

// withObserved runs observedModule on two TaskManagers. change may be nil.
func withObserved(t *testing.T, change func(*functions.Job), test func(*testing.T, *runtimetest.Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead"))
		c.Modules["m"], c.Processes, c.Piped, c.Sample, c.Log = observedModule, 2, true, true, io.Discard
		c.Start()
		c.AwaitTaskManagers()
		job := c.Job("job", "m", 2, "t/a")
		if job.Restart.Delay = time.Second; change != nil {
			change(job)
		}
		c.Deploy(job)
		test(t, c)
	})
}

// produceTogether makes records available in one fetch.
func produceTogether(c *runtimetest.Cluster, key string, values ...string) {
	var records []runtimetest.Record
	for _, v := range values {
		records = append(records, runtimetest.Record{Key: []byte(key), Value: []byte(v)})
	}
	c.Broker.ProduceRecord("in", records...)
}

// tailKey starts a capture. Its result waits, and then reads what is new.
func tailKey(t *testing.T, c *runtimetest.Cluster, key string) func(after time.Duration) jobmanager.Timeline {
	cursor := ""
	next := func(after time.Duration) jobmanager.Timeline {
		t.Helper()
		time.Sleep(after)
		page, err := c.Jobs.Timeline(t.Context(), "job", observedType, key, cursor, false)
		if cursor = page.Cursor; err != nil || !page.Capturing {
			t.Fatalf("%+v, %v", page, err)
		}
		return page
	}
	next(0)
	return next
}

func expectTimeline(t *testing.T, page jobmanager.Timeline, want ...string) {
	t.Helper()
	text := func(p *jobmanager.Payload) string {
		if p == nil {
			return ""
		}
		return p.Text
	}
	var got []string
	for _, in := range page.Invocations {
		line := fmt.Sprintf("%s/%s(%s)", in.Function, in.Key, in.Input.Text)
		for _, s := range in.States {
			line += fmt.Sprintf(" %s%s>%s", text(s.Entry), text(s.Before), text(s.After))
		}
		for _, e := range in.Effects {
			line += fmt.Sprintf(" %s:%s:%s", e.Kind, e.Topic, text(e.Value))
		}
		got = append(got, strings.TrimSpace(line+" "+in.Error))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestTimelineShowsEachInvocationOfABatch(t *testing.T) {
	withObserved(t, nil, func(t *testing.T, c *runtimetest.Cluster) {
		c.Call("t/a", "ann", "before the watch")
		next := tailKey(t, c, "ann")
		produceTogether(c, "bob", "put other", "send other")
		produceTogether(c, "ann", "put x", "fail", "map 1", "map 2", "later t")
		expectTimeline(t, next(2*time.Second), "t/a/ann(put x) 1>2 egress:out:x", "t/a/ann(fail) 2>2 poison",
			"t/a/ann(map 1) 2>3 last>1", "t/a/ann(map 2) 3>4 last1>2", "t/a/ann(later t) 4>5 timer::put firedt")
		for i := range 8 { // some receivers are in the other TaskManager
			to := fmt.Sprint("\xff", i)
			produceTogether(c, "ann", "send "+to)
			got := next(2 * time.Second).Invocations
			at := slices.IndexFunc(got, func(in jobmanager.Invocation) bool { return in.Downstream })
			if len(got) != 2 || at < 0 || string(got[at].KeyBytes) != to || got[at].Sender.Key != "ann" || string(got[1-at].Effects[0].To.KeyBytes) != to {
				t.Errorf("%+v", got)
			}
		}
		if out, dead := c.Broker.Count("out"), c.Broker.Count("dead"); out != 11 || dead != 1 {
			t.Errorf("%d records and %d dead letters", out, dead)
		}
	})
}

func TestTimelineHidesOmittedRequests(t *testing.T) {
	withObserved(t, func(j *functions.Job) { j.OmitRequests = []string{"t/a"} }, func(t *testing.T, c *runtimetest.Cluster) {
		next := tailKey(t, c, "ann")
		for _, request := range []string{"put secret", "map secret", "later secret", "fail secret"} {
			c.Call("t/a", "ann", request)
		}
		page := next(2 * time.Second)
		expectTimeline(t, page, "t/a/ann() > egress:: reply::", "t/a/ann() > >", "t/a/ann() > timer::", "t/a/ann() > the function failed")
		if text, err := json.Marshal(page); err != nil || bytes.Contains(text, []byte("secret")) || !page.Invocations[0].Redacted {
			t.Errorf("%s, %v", text, err)
		}
		produceTogether(c, "ann", "a record")
		expectTimeline(t, next(2*time.Second), "t/a/ann(a record) 3>4")
	})
}

func TestTimelineShowsAReplayedInvocationOnce(t *testing.T) {
	for lost := range 2 {
		withObserved(t, func(j *functions.Job) { j.Checkpoints.Interval = 10 * time.Second }, func(t *testing.T, c *runtimetest.Cluster) {
			c.Call("t/a", "bob", "") // starts the interval
			next := tailKey(t, c, "ann")
			produceTogether(c, "ann", "a", "b")
			expectTimeline(t, next(time.Second))
			c.End(lost)
			c.Add()
			expectTimeline(t, next(28*time.Second), "t/a/ann(a) >1", "t/a/ann(b) 1>2")
		})
	}
}

func TestTimelineCapturesTheInvocationThatWakesAJob(t *testing.T) {
	withObserved(t, func(j *functions.Job) { sleepy(j) }, func(t *testing.T, c *runtimetest.Cluster) {
		stateAfter(t, c, 10*time.Second, "job", jobmanager.Sleeping)
		next := tailKey(t, c, "ann")
		stateAfter(t, c, time.Second, "job", jobmanager.Sleeping)
		produceTogether(c, "ann", "wake")
		stateAfter(t, c, 15*time.Second, "job", jobmanager.Sleeping)
		expectTimeline(t, next(0), "t/a/ann(wake) >1")
	})
}

func TestTimelineLimits(t *testing.T) {
	withObserved(t, nil, func(t *testing.T, c *runtimetest.Cluster) {
		next := tailKey(t, c, "ann")
		produceTogether(c, "ann", slices.Repeat([]string{"x"}, 1000)...)
		if page := next(5 * time.Second); len(page.Invocations) != 100 || page.Skipped != 900 {
			t.Errorf("captured %d, skipped %d", len(page.Invocations), page.Skipped)
		}
		produceTogether(c, "ann", strings.Repeat("€", 100_000), "\x00\xff", "many")
		got := next(2 * time.Second).Invocations
		if in := got[0].Input; in.Text != strings.Repeat("€", 1365) || in.Size != 300_000 || !in.Truncated || got[0].States[0].Before.Text != "1000" {
			t.Errorf("long input: %d of %d bytes", len(in.Text), in.Size)
		}
		if !bytes.Equal(got[1].Input.Bytes, []byte{0, 255}) || got[2].Omitted == 0 || len(got[2].Effects)+got[2].Omitted != 1000 {
			t.Errorf("binary input %+v; %d effects omitted", got[1].Input, got[2].Omitted)
		}
		for i := 2; i <= 17; i++ {
			if _, err := c.Jobs.Timeline(t.Context(), "job", observedType, fmt.Sprint(i), "", false); (err != nil) != (i == 17) {
				t.Errorf("watch %d: %v", i, err)
			}
		}
		if !next(time.Minute).Restarted {
			t.Error("the watch did not expire")
		}
	})
}

// loggingModule logs the value of each message.
type loggingModule struct{ runtimetest.Module }

func (loggingModule) NewInvoker(log func(int, []byte)) (taskmanager.Invoker, error) {
	return runtimetest.Module{{Type: "t/a", Run: func(c *runtimetest.Call) error { log(abi.LogWarn, c.Value); return nil }}}.NewInvoker(log)
}

func TestTimelineAttributesLogLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead"))
		c.Modules["m"] = runtimetest.Module{{Type: "t/a"}}
		c.Configure = func(c *taskmanager.Config) {
			c.Modules = func(context.Context, *functions.Module) (taskmanager.Module, error) { return loggingModule{}, nil }
		}
		c.Start()
		c.Ready()
		c.Deploy(c.Job("job", "m", 1, "t/a"))
		next := tailKey(t, c, "ann")
		produceTogether(c, "ann", "one", "two")
		produceTogether(c, "bob", "three")
		got := ""
		for _, in := range next(2 * time.Second).Invocations {
			got += fmt.Sprint(in.Logs)
		}
		err := c.Jobs.Logs(t.Context(), "job", false, func(l jobmanager.LogLine) bool { got += " " + l.Text; return true })
		if err != nil || got != "[{warn one }][{warn two }] one two three" {
			t.Error(got, err)
		}
	})
}

func TestTimelineLongPoll(t *testing.T) {
	withObserved(t, nil, func(t *testing.T, c *runtimetest.Cluster) {
		time.AfterFunc(95*time.Second, func() { produceTogether(c, "ann", "late") })
		var page jobmanager.Timeline
		for range 11 { // the first returns at once, and nine time out
			var err error
			if page, err = c.Jobs.Timeline(t.Context(), "job", observedType, "ann", page.Cursor, true); err != nil {
				t.Fatal(err)
			}
		}
		expectTimeline(t, page, "t/a/ann(late) >1")
	})
}

func TestTimelineAndSearchOfARemoteFunction(t *testing.T) {
	withRemote(t, 1, "", func(t *testing.T, w *remoteWorld) {
		next := tailKey(t, w.Cluster, "ann")
		w.Call("t/b", "anna", "put other")
		w.Call("t/a", "ann", "put x")
		expectTimeline(t, next(time.Second), `t/a/ann(put x) >{"count":1} egress:out:a/ann 1 x`)
		found, err := w.Jobs.SearchKeys(t.Context(), "job", remoteA, jobmanager.KeySearch{Contains: "nn", Limit: 10})
		if err != nil || len(found.Keys) != 1 || found.Keys[0].Key != "ann" {
			t.Errorf("%+v, %v", found, err)
		}
	})
}

func TestTimelineShowsWindowPanes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := deployWindows(t, start(t, windowSums(nil)), abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10})
		sum := functions.TypeName{Namespace: "t", Name: "sum"}
		if _, err := j.Jobs.Timeline(t.Context(), "job", sum, "ann", "", false); err != nil {
			t.Fatal(err)
		}
		j.send("ann", "11 2", "12 3")
		time.Sleep(2 * time.Second)
		page, err := j.Jobs.Timeline(t.Context(), "job", sum, "ann", "", false)
		if err != nil {
			t.Fatal(err)
		}
		expectTimeline(t, page, "t/sum/ann(2) pane 1>2", "t/sum/ann(3) pane 12>5")
	})
}
