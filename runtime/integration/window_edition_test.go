package integration_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// relayedWindows is windowSums, but each firing sends its sum through t/relay to the windows of t/next.
// The key there is the sum modulo 2, so a later firing may not reach the address of an earlier one.
func relayedWindows(relayFails *atomic.Bool) runtimetest.Module {
	module := append(windowSums(nil), windowSums(nil)[1], runtimetest.Function{Type: "t/relay", Run: func(c *runtimetest.Call) error {
		if relayFails.Load() {
			return errors.New("injected failure")
		}
		sum, err := strconv.Atoi(string(c.Value))
		c.Send("t/next", fmt.Sprint(sum%2), c.Value)
		return err
	}})
	module[2].Type, module[1].Run = "t/next", func(c *runtimetest.Call) error {
		if string(abi.PseudoHeader(c.Ext, abi.HeaderHandler)) != abi.HandlerFire {
			return module[2].Run(c)
		}
		var f struct{ Parts []int }
		sum, err := 0, json.Unmarshal(c.Value, &f)
		for _, part := range f.Parts {
			sum += part
		}
		c.Send("t/relay", fmt.Sprint(sum), fmt.Append(nil, sum))
		return err
	}
	return module
}

// relayed returns a job of relayedWindows in edition 1. t/next has tumbling windows of 100 ms.
func (j *windowJob) relayed(w abi.Windows) *functions.Job {
	job := j.spec(w)
	sum, next := &job.Modules[0].Description.Functions[1], &job.Modules[0].Description.Functions[2]
	next.Handlers, next.EventTime = sum.Handlers, sum.EventTime
	next.States[0].Windows = &abi.Windows{Kind: abi.WindowSliding, Size: 100, Slide: 100}
	if w.Kind == abi.WindowSession && !w.Full {
		sum.Handlers = append(sum.Handlers, functions.HandlerSpec{Name: abi.HandlerMerge, Access: abi.AccessInternal})
	}
	return job
}

func inEdition2(job *functions.Job) *functions.Job {
	d := job.Modules[0].Description
	d.Features = append(d.Features, abi.Edition2.Feature())
	return job
}

func tumblingOf10(lateness int64) abi.Windows {
	return abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10, Lateness: lateness}
}

// referenceChain returns the output of relayedWindows if each window fires once.
func referenceChain(t *testing.T, w abi.Windows, times map[string][]int64) (want []string) {
	totals := map[[2]int]int{}
	for key := range times {
		for _, firing := range referenceWindows(w, "k", times[key]) {
			var start, end, n int
			succeeds[int](t)(fmt.Sscanf(firing, "k %d-%d/0 %d", &start, &end, &n))
			totals[[2]int{n % 2, (end - 1) / 100 * 100}] += n
		}
	}
	for at, n := range totals {
		want = append(want, fmt.Sprintf("%d %d-%d/0 %d", at[0], at[1], at[1]+100, n))
	}
	return want
}

func TestAWindowAddsOnlyTheLastFiringOfAnother(t *testing.T) {
	for _, w := range []abi.Windows{
		{Kind: abi.WindowSliding, Size: 10, Slide: 10, Early: 500},
		{Kind: abi.WindowSliding, Size: 30, Slide: 10, Early: 500, Lateness: 120},
		{Kind: abi.WindowSession, Size: 9, Early: 500, Lateness: 120},
		{Kind: abi.WindowSession, Size: 9, Lateness: 120, Full: true},
	} {
		t.Run(w.Layout(), func(t *testing.T) {
			onEveryBackend(t, relayedWindows(new(atomic.Bool)), func(t *testing.T, c *backed) {
				j, random, times := &windowJob{Cluster: c.Cluster, t: t}, rand.New(rand.NewPCG(3, 4)), map[string][]int64{}
				j.Deploy(inEdition2(j.relayed(w)))
				for round := range 12 {
					for range 15 {
						key, at := fmt.Sprint("k", random.IntN(4)), int64(200+35*round+60)-random.Int64N(50+w.Lateness)
						times[key] = append(times[key], at)
						j.send(key, fmt.Sprint(at, " 1"))
					}
					time.Sleep(time.Duration(round%3) * time.Second)
					j.watermark(200 + 35*(round+1))
					time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond)
					if round%5 == 4 {
						c.Crash()
						c.Start()
						running(t, c.Cluster, "job")
						succeeds[jobmanager.DeployedView](t)(c.Jobs.Scale(t.Context(), "job", 1+round/3%3*2, jobmanager.DeployOptions{}))
					}
				}
				j.watermark(2000)
				j.expect(referenceChain(t, w, times)...)
				expectAttention(t, c.Cluster)
				j.Stop()
			})
		})
	}
}

func TestOpenWindowsMoveToEdition2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &windowJob{Cluster: start(t, relayedWindows(new(atomic.Bool))), t: t}
		correct := func(at int) {
			j.watermark(at + 10)
			j.expect()
			j.send("k", fmt.Sprint(at, " 4"))
			j.expect()
		}
		j.Deploy(j.relayed(tumblingOf10(50)))
		j.send("k", "5 10", "195 10")
		correct(5)
		j.watermark(100)
		j.expect("0 0-100/0 24")
		expectAttention(t, j.Cluster, "chained-windows")

		j.Deploy(inEdition2(j.relayed(tumblingOf10(50))))
		expectAttention(t, j.Cluster, "chained-windows")
		succeeds[jobmanager.JobView](t)(j.Jobs.DismissWarnings(t.Context(), "job"))
		correct(195)
		j.Deploy(inEdition2(j.relayed(tumblingOf10(0)))) // the result still waits for the old lateness
		j.watermark(248)
		j.expect()
		j.watermark(249)
		j.expect("0 100-200/0 14")
		expectAttention(t, j.Cluster)
		j.Stop()
		time.Sleep(8 * 24 * time.Hour)
		j.Start()
		running(t, j.Cluster, "job")
		j.watermark(300)
		j.expect()
		j.finish()
	})
}

func TestAFiringIsFollowedThroughAServiceAndADelayInACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		module := relayedWindows(nil)
		module[3].Run = func(c *runtimetest.Call) error {
			if abi.PseudoHeader(c.Ext, abi.HeaderHandler) == nil {
				c.Effect(abi.Op{Kind: abi.Request, Target: []byte("echo"), Type: []byte("POST"), Key: []byte("/"), Topic: []byte("done"), Value: c.Value})
			} else {
				c.SendLater("t/next", "all", c.Value, 100, "")
			}
			return nil
		}
		j := &windowJob{Cluster: runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead")), t: t}
		j.Modules["v1"], j.Processes, j.Piped = module, 2, true
		j.Configure = func(c *taskmanager.Config) {
			c.CallService = func(_ context.Context, r *router.ServiceRequest) (router.ServiceResponse, error) {
				return router.ServiceResponse{Status: 200, Body: r.Body}, nil
			}
		}
		j.Start()
		j.AwaitTaskManagers()
		deploy := func(w abi.Windows) {
			job := inEdition2(j.relayed(w))
			job.Modules[0].Description.Functions[3].Handlers = []functions.HandlerSpec{{Name: "done", Access: abi.AccessInternal}}
			job.Services = []functions.Service{{ID: "echo", URL: "http://echo.invalid", Concurrency: 1, Retry: job.Modules[0].Retry}}
			j.Deploy(job)
		}
		deploy(lateOf10)
		for _, watermark := range []int{1, 10, 20} {
			j.send("k", "5 5")
			j.watermark(watermark)
			j.expect()
		}
		j.watermark(200)
		j.expect()
		j.expectRefusals("at t/relay, which", "5", "10", "15", "15")

		deploy(earlyOf10) // the on-time firing makes its own call
		for _, watermark := range []int{201, 202, 210} {
			j.send("k", "205 5")
			j.expect()
			j.watermark(watermark)
		}
		j.expect()
		j.watermark(400)
		j.expect("all 200-300/0 15")
	})
}

// listLetters makes the records in the dead-letter topic available to lists and redrives.
func (j *windowJob) listLetters() {
	for i, r := range j.Broker.Records("dead") {
		record := router.Record{Key: r.Key, Value: r.Value}
		for _, name := range []string{
			taskmanager.LetterEventTime, taskmanager.LetterCause, taskmanager.LetterFunction,
			deadletter.HeaderUID, deadletter.HeaderRef, deadletter.HeaderFiring,
		} {
			record.Headers = append(record.Headers, router.Header{Key: name, Value: []byte(r.Headers[name])})
		}
		j.Letters = append(j.Letters, jobmanager.ParseLetter(fmt.Sprintf("dead[0]@%d", i), record))
	}
}

func TestRedrivenResultsOfAWindowCountOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fails atomic.Bool
		fails.Store(true)
		j := &windowJob{Cluster: start(t, relayedWindows(&fails)), t: t}
		j.Deploy(inEdition2(j.relayed(tumblingOf10(20))))
		j.send("k", "5 10")
		j.watermark(10)
		j.expect()
		j.send("k", "6 5")
		j.watermark(50)
		expectAttention(t, j.Cluster, "dead-letters")
		fails.Store(false)
		j.listLetters()
		j.redriveAll(jobmanager.RedriveView{Redriven: 3}) // two previews and the pass
		j.watermark(200)
		j.expect("1 0-100/0 15")
	})
}

// ignoringLate is windowSums without a late callback.
func ignoringLate() runtimetest.Module {
	module := windowSums(nil)
	run := module[1].Run
	module[1].Run = func(c *runtimetest.Call) error {
		if string(abi.PseudoHeader(c.Ext, abi.HeaderHandler)) == abi.HandlerLate {
			return nil
		}
		return run(c)
	}
	return module
}

func TestLateRecordsAreKeptUntilARedriveAddsThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &windowJob{Cluster: start(t, ignoringLate()), t: t}
		j.Deploy(inEdition2(j.spec(tumblingOf10(20))))
		j.send("k", "85 1")
		j.watermark(100)
		j.expect("k 80-90/0 1")
		j.send("k", "5 2", "15 4")
		j.expect()
		j.Crash()
		j.Start()
		running(t, j.Cluster, "job")
		j.redriveAll(jobmanager.RedriveView{Redriven: 2, Late: 2})
		if view := expectAttention(t, j.Cluster, "late-records"); view.LateRecords != 2 {
			t.Errorf("%d late records, want 2", view.LateRecords)
		}
		j.Deploy(inEdition2(j.spec(tumblingOf10(500))))
		j.redriveAll(jobmanager.RedriveView{Redriven: 2})
		j.watermark(200)
		j.expect("k 0-10/2 2", "k 10-20/2 4")
		expectAttention(t, j.Cluster)
		j.send("k", "86 8") // the new lateness also applies to a window that had fired
		j.expect("k 80-90/2 9")
	})
}

func TestMoreLatenessDoesNotReplaceAResultWithAPartialOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &windowJob{Cluster: start(t, ignoringLate()), t: t}
		j.Deploy(inEdition2(j.spec(tumblingOf10(0))))
		j.send("k", "5 10")
		j.watermark(100)
		j.expect("k 0-10/0 10")
		j.send("k", "6 3", "15 4")
		j.expect()
		j.Deploy(inEdition2(j.spec(tumblingOf10(500))))
		j.redriveAll(jobmanager.RedriveView{Redriven: 2, Late: 1})
		j.watermark(200)
		j.expect("k 10-20/2 4")
		expectAttention(t, j.Cluster, "late-records")
	})
}

func TestLateRecordsAtTheirLimitLeaveRoomForEverythingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const share = deadletter.MaxLate / 2
		j := &windowJob{Cluster: start(t, ignoringLate()), t: t}
		j.Deploy(inEdition2(j.spec(tumblingOf10(0))))
		succeeds[jobmanager.QuotaView](t)(j.Jobs.SetQuota(t.Context(), "default", functions.Quota{State: 1 << 20}))
		j.send("k", "105 malformed")
		j.watermark(100)
		j.expect()
		j.send("k", slices.Repeat([]string{"5 1"}, share+7)...)
		j.expect()
		j.send("k", "105 3")
		j.watermark(200)
		j.expect("k 100-110/0 3")
		view := expectAttention(t, j.Cluster, "dead-letters", "late-records", "late-dropped")
		if view.LateRecords != share || view.Totals.LateNotKept["t/sum"] != 7 {
			t.Errorf("%d records are kept, and the totals are %+v", view.LateRecords, view.Totals)
		}
		j.listLetters()
		letters := succeeds[[]jobmanager.DeadLetterView](t)(j.Jobs.DeadLetters(t.Context(), "job", 2))
		if len(letters) != 2 || letters[0].Late || !strings.HasPrefix(letters[1].ID, "late-") {
			t.Errorf("got %+v, want the dead letter and one late record", letters)
		}
		if got := succeeds[jobmanager.DeletedLetters](t)(j.Jobs.DeleteDeadLetters(t.Context(), "job", []string{"late"})); got.Deleted != share {
			t.Errorf("deleted %d records, want %d", got.Deleted, share)
		}
		expectAttention(t, j.Cluster, "dead-letters", "late-dropped")
		j.send("k", "205 4")
		j.watermark(300)
		j.expect("k 200-210/0 4")
	})
}
