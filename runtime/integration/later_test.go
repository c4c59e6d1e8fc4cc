package integration_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// clocks has one function, whose messages say what to do: "after MS TOKEN TEXT" has it put TEXT out later, with the time of
// that; "to KEY MS TEXT" has another key do so; "cancel TOKEN" takes it back.
var clocks = runtimetest.Module{{Type: "t/clock", Run: func(c *runtimetest.Call) error {
	words := strings.Fields(string(c.Value))
	switch words[0] {
	case "after":
		delay, err := strconv.ParseInt(words[1], 10, 64)
		if err != nil {
			return err
		}
		c.SendLater(c.Function, c.Key, []byte("put "+words[3]), delay, strings.Trim(words[2], "-"))
	case "to":
		delay, err := strconv.ParseInt(words[2], 10, 64)
		if err != nil {
			return err
		}
		c.SendLater(c.Function, words[1], []byte("put "+words[3]), delay, "")
	case "cancel":
		c.Cancel(strings.Trim(words[1], "-"))
	case "put":
		c.Put("out", c.Key, fmt.Appendf(nil, "%s %d", words[1], c.Now))
	}
	return nil
}}}

// rings wants texts to have come out, in any order, each at its time in ms after began or, if late, not before.
func rings(t *testing.T, c *runtimetest.Cluster, began time.Time, late bool, want map[string]int64) {
	t.Helper()
	got := map[string]int64{}
	for _, r := range c.Broker.Records("out") {
		var text string
		var at int64
		if _, err := fmt.Sscan(string(r.Value), &text, &at); err != nil {
			t.Fatal(err)
		}
		if _, twice := got[text]; twice {
			t.Errorf("%s came twice", text)
		}
		got[text] = at - began.UnixMilli()
	}
	for text, at := range want {
		if since, came := got[text]; !came || since != at && !(late && since > at) {
			t.Errorf("%s came after %d ms (%v), want %d", text, since, came, at)
		}
		delete(got, text)
	}
	if len(got) > 0 {
		t.Errorf("came too: %v", got)
	}
}

// inOrder wants the numbers behind the first letter of each key's texts to rise.
func inOrder(t *testing.T, c *runtimetest.Cluster) {
	t.Helper()
	last := map[string]int{}
	for _, r := range c.Broker.Records("out") {
		text, _, _ := strings.Cut(string(r.Value), " ")
		n, err := strconv.Atoi(text[1:])
		if before, any := last[string(r.Key)]; err != nil || any && n < before {
			t.Errorf("%s: %s came after %d", r.Key, text, before)
		}
		last[string(r.Key)] = n
	}
}

func TestADelayedMessageComesWhenItIsDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, clocks)
		c.Deploy(c.Job("job", "v1", 2))
		began := time.Now()
		for _, do := range []string{
			"after 1 - least", "after 5000 - a", "after 5000 - b", "after 3600000 - hour", "to bob 7000 c",
			"after 1000 x gone", "after 6000 x replaced", "after 1000 y gone", "cancel y", "cancel never",
			"after 9000 z sooner", "after 2000 z sooner",
		} {
			if a := c.Call("t/clock", "ann", do); a.Problem != nil {
				t.Fatalf("%s: %v", do, a.Problem)
			}
		}
		if since := time.Since(began); since > 0 {
			t.Fatalf("calls took %v of a clock that stands still", since)
		}
		time.Sleep(5*time.Second - time.Millisecond)
		synctest.Wait()
		rings(t, c, began, false, map[string]int64{"least": 1, "sooner": 2000})
		time.Sleep(time.Minute)
		synctest.Wait()
		want := map[string]int64{"least": 1, "sooner": 2000, "a": 5000, "b": 5000, "replaced": 6000, "c": 7000}
		rings(t, c, began, false, want)
		time.Sleep(time.Hour)
		synctest.Wait()
		want["hour"] = 3600000
		rings(t, c, began, false, want)
		c.Stop()
	})
}

func TestADelayedMessageThatIsOverdueAfterACrashComesAtOnceAndOnce(t *testing.T) {
	for _, parallelism := range []int{1, 3} {
		t.Run(strconv.Itoa(parallelism), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, clocks)
				c.Deploy(c.Job("job", "v1", parallelism))
				began := time.Now()
				want := map[string]int64{}
				for i := range 40 {
					c.Call("t/clock", "k"+strconv.Itoa(i%7), fmt.Sprintf("after %d - m%d", 1000*(i+1), i))
					want["m"+strconv.Itoa(i)] = int64(1000 * (i + 1))
				}
				time.Sleep(10500 * time.Millisecond)
				c.Crash()
				time.Sleep(10 * time.Second)
				c.Start()
				running(t, c, "job")
				synctest.Wait()
				due := map[string]int64{}
				for text, at := range want {
					if at <= 20500 {
						due[text] = at
					}
				}
				rings(t, c, began, true, due)
				inOrder(t, c)
				time.Sleep(time.Minute)
				synctest.Wait()
				rings(t, c, began, true, want)
				c.Stop()
			})
		})
	}
}

func TestDelayedMessagesThatAreDueAtOnceComeInTheOrderOfSending(t *testing.T) {
	for _, crash := range []bool{false, true} {
		t.Run(fmt.Sprint("crash ", crash), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, clocks)
				c.Deploy(c.Job("job", "v1", 2))
				began := time.Now()
				want := map[string]int64{}
				for i := range 200 { // at one moment, since the clock stands still
					c.Call("t/clock", "ann", fmt.Sprintf("to bob 5000 m%d", i))
					want["m"+strconv.Itoa(i)] = 5000
				}
				if crash {
					c.Crash()
					c.Start()
					running(t, c, "job")
				}
				time.Sleep(time.Minute)
				synctest.Wait()
				rings(t, c, began, false, want)
				inOrder(t, c)
				c.Stop()
			})
		})
	}
}

// delaying sends each input later, twice: to itself and from there to another key. Every other time it does so under a token,
// and takes the place of one that would be too much.
var delaying = runtimetest.Module{{Type: "t/delay", States: []string{"sum"}, Run: func(c *runtimetest.Call) error {
	hop, input, sent := strings.Cut(string(c.Value), " ")
	if !sent {
		hop, input = "2", hop
	}
	if hop == "0" {
		c.SetInt(0, c.Int(0)+1)
		c.Put("out", c.Key, []byte(input))
		return nil
	}
	n, err := strconv.Atoi(input)
	if err != nil {
		return err
	}
	next := map[string]string{"2": "1 ", "1": "0 "}[hop] + input
	key := map[string]string{"2": c.Key, "1": "to " + c.Key}[hop]
	if n%2 == 0 {
		c.SendLater(c.Function, key, []byte(next), int64(1+n%40), "")
		return nil
	}
	c.SendLater(c.Function, key, []byte("0 -1"), int64(1+n%7), input)
	c.SendLater(c.Function, key, []byte(next), int64(1+n%40), input)
	return nil
}}}

func once(t *testing.T, records []runtimetest.Record, n int) {
	t.Helper()
	seen := map[string]int{}
	for _, r := range records {
		seen[string(r.Value)]++
	}
	for i := range n {
		if got := seen[strconv.Itoa(i)]; got != 1 {
			t.Errorf("input %d came out %d times", i, got)
		}
	}
	if len(seen) != n {
		t.Errorf("%d different inputs came out of %d", len(seen), n)
	}
}

func TestDelayedMessagesComeOnceThroughCrashesAtRandomMomentsAndAtEveryParallelism(t *testing.T) {
	c := start(t, delaying)
	c.Deploy(c.Job("job", "v1", 1, "t/delay"))
	const n = 3000
	for i := range n {
		c.Broker.Produce("in", "s"+strconv.Itoa(i%17), []byte(strconv.Itoa(i)))
		switch i % 500 {
		case 249:
			c.Crash()
			c.Start()
			running(t, c, "job")
		case 499:
			scale(t, c, 1+i/500*2%5) // with the state that is in memory
		}
	}
	once(t, wait(t, c, "out", n), n)
}

func TestADelayThatCannotBeFailsItsInvocation(t *testing.T) {
	c := start(t, runtimetest.Module{{Type: "t/bad", Run: func(c *runtimetest.Call) error {
		var delay int64
		var token, target string
		if _, err := fmt.Sscan(string(c.Value), &delay, &token, &target); err != nil {
			return err
		}
		if token = strings.Trim(token, "-"); delay == -1 {
			c.Cancel(token)
			return nil
		}
		c.SendLater(target, c.Key, nil, delay, token)
		return nil
	}}})
	c.Deploy(c.Job("job", "v1", 1))
	for do, want := range map[string]string{
		"0 - t/bad":            "delayed by 0 ms; the delay must be 1 to 315360000000",
		"315360000001 - t/bad": "delayed by 315360000001 ms",
		"1 " + strings.Repeat("x", 256) + " t/bad": "token of a delayed message has 256 bytes; it must have 1 to 255",
		"-1 - t/bad":           "token of a delayed message has 0 bytes",
		"1 - t/none":           "no module of the job has this function type",
		"315360000000 - t/bad": "",
		"1000000 " + strings.Repeat("x", 255) + " t/bad": "",
	} {
		a := c.Call("t/bad", "ann", do)
		if got := a.Problem != nil; got != (want != "") || got && !strings.Contains(a.Problem.Detail, want) {
			t.Errorf("%.40s: %v, want %q", do, a.Problem, want)
		}
	}
}

func TestABoundedJobEndsWhenItsLastDelayedMessageHasCome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, clocks)
		c.Broker.Produce("in", "ann", []byte("after 3600000 - last"))
		c.Deploy(bounded(c, 2, "t/clock"))
		time.Sleep(time.Hour - time.Second)
		if view, err := c.Jobs.Job(t.Context(), "job"); err != nil || view.State != jobmanager.Running {
			t.Errorf("with a message that waits: %+v, %v", view, err)
		}
		time.Sleep(time.Minute)
		if view, err := c.Jobs.Job(t.Context(), "job"); err != nil || view.State != jobmanager.Finished || c.Broker.Count("out") != 1 {
			t.Errorf("without: %+v, %v; %d records", view, err, c.Broker.Count("out"))
		}
	})
}

// rivals has two timers that are due at once, of which the first takes the other back.
var rivals = runtimetest.Module{{Type: "t/rival", Run: func(c *runtimetest.Call) error {
	switch text := string(c.Value); text {
	case "set":
		for _, token := range []string{"a", "b"} {
			c.SendLater(c.Function, c.Key, []byte(token), 1000, token)
		}
	case "hold":
		time.Sleep(5 * time.Second)
	default:
		c.Cancel("a")
		c.Cancel("b")
		c.Put("out", c.Key, c.Value)
	}
	return nil
}}}

func TestATimerDoesNotComeOnceItIsTakenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, rivals)
		c.Deploy(c.Job("job", "v1", 1))
		const keys = 100
		for i := range keys {
			c.Call("t/rival", "k"+strconv.Itoa(i), "set")
		}
		go c.Call("t/rival", "bob", "hold")
		time.Sleep(2 * time.Second) // they are due, and the task is still busy
		for i := range keys / 2 {
			go c.Call("t/rival", "k"+strconv.Itoa(i), "no more")
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		came := map[string]string{}
		for _, r := range c.Broker.Records("out") {
			came[string(r.Key)] += string(r.Value) + ","
		}
		for i := range keys {
			want := []string{"a,", "b,"}
			if i < keys/2 {
				want = []string{"a,no more,", "b,no more,", "no more,"}
			}
			if got := came["k"+strconv.Itoa(i)]; !slices.Contains(want, got) {
				t.Errorf("k%d: %q came, want one of %q", i, got, want)
			}
		}
		c.Stop()
	})
}

func TestADelayedMessageWaitsForItsFunction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, append(clocks, counter...))
		c.Modules["v2"] = counter
		c.Deploy(c.Job("job", "v1", 2))
		began := time.Now()
		c.Call("t/clock", "ann", "after 10000 x gone")
		c.Call("t/clock", "ann", "after 10000 - gone")
		c.Call("t/clock", "ann", "after 20000 x back")
		c.Call("t/clock", "ann", "after 20000 y back2")
		c.Call("t/clock", "bob", "after 10000 x gone")
		c.Deploy(c.Job("job", "v2", 2))
		time.Sleep(15 * time.Second)
		for _, r := range c.Broker.Records("dead") {
			if string(r.Value) != "put gone" || r.Headers["weir-cause"] != "no module in the job's current version has the function t/clock" {
				t.Errorf("dead letter %s %v", r.Value, r.Headers)
			}
		}
		if n := c.Broker.Count("dead"); n != 2 {
			t.Errorf("%d dead letters of a function that is gone, want 2", n)
		}
		c.Deploy(c.Job("job", "v1", 2))
		time.Sleep(time.Minute)
		synctest.Wait()
		rings(t, c, began, false, map[string]int64{"back": 20000, "back2": 20000})
		c.Stop()
	})
}

func TestADelayedMessageMovesWithASavepoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, clocks)
		c.Deploy(c.Job("job", "v1", 3))
		began := time.Now()
		c.Call("t/clock", "ann", "after 1000 - a")
		c.Call("t/clock", "ann", "after 9000 x b")
		moved(t, c, c.Job("job", "v1", 2), "s")
		took := time.Since(began).Milliseconds()
		c.Call("t/clock", "ann", "after 5000 - c") // whose number is not that of a
		c.Call("t/clock", "ann", "after 7000 x d")
		time.Sleep(time.Minute)
		synctest.Wait()
		rings(t, c, began, false, map[string]int64{"a": 1000, "c": took + 5000, "d": took + 7000})
		c.Stop()
	})
}

func TestADelayedMessageOfAJobAtRestComesWhenItIsResumed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, clocks)
		c.Deploy(c.Job("job", "v1", 2))
		began := time.Now()
		c.Call("t/clock", "ann", "after 1000 - a")
		if _, err := c.Jobs.Pause(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		rings(t, c, began, false, nil)
		if _, err := c.Jobs.Resume(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		running(t, c, "job")
		synctest.Wait()
		rings(t, c, began, true, map[string]int64{"a": 1000})
		c.Stop()
	})
}

func TestADelayedMessageThatFailsIsDeadLettered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, runtimetest.Module{{Type: "t/fails", Run: func(c *runtimetest.Call) error {
			if string(c.Value) == "now" {
				return fmt.Errorf("no")
			}
			c.SendLater(c.Function, "bob", []byte("now"), 1000, "x")
			return nil
		}}})
		job := c.Job("job", "v1", 1)
		job.Modules[0].Retry.Attempts, job.Modules[0].Retry.Backoff, job.Modules[0].Retry.MaxBackoff = 3, time.Second, time.Second
		c.Deploy(job)
		c.Call("t/fails", "ann", "")
		time.Sleep(2500 * time.Millisecond)
		if n := c.Broker.Count("dead"); n > 0 {
			t.Errorf("%d letters before the last attempt", n)
		}
		time.Sleep(time.Minute)
		letters := c.Broker.Records("dead")
		if len(letters) != 1 || string(letters[0].Key) != "bob" || letters[0].Headers["weir-attempts"] != "3" {
			t.Errorf("dead letters %+v", letters)
		}
		c.Stop()
	})
}

// What closes a session gives state back: a quota must not keep it from that.
func TestANamespaceWithTooMuchStateStillGetsItsDelayedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, clocks)
		c.Deploy(c.Job("job", "v1", 2))
		began := time.Now()
		c.Call("t/clock", "ann", "after 10000 - a")
		if _, err := c.Jobs.SetQuota(t.Context(), "default", functions.Quota{State: 1}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		rings(t, c, began, false, map[string]int64{"a": 10000})
		c.Stop()
	})
}
