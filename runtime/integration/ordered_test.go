package integration_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// orderedLog has an ordered function t/log that writes what it receives, and a stateless function that
// sends it each record "HANDLER:KEY:COMMAND". Messages that were delivered at once end in "!".
func orderedLog(order *functions.OrderSpec) runtimetest.Module {
	var failed sync.Map
	return runtimetest.Module{
		{Type: "t/entry", Run: func(c *runtimetest.Call) error {
			parts := strings.SplitN(string(c.Value), ":", 3)
			c.Send(strings.TrimSuffix("t/log#"+parts[0], "#"), parts[1], []byte(parts[2]))
			return nil
		}},
		{
			Type: "t/log", EventTime: &functions.EventTimeSpec{Ordered: order}, Handlers: []functions.HandlerSpec{{Name: "price", Access: "write"}},
			Run: func(c *runtimetest.Call) error {
				command, argument, _ := strings.Cut(strings.TrimSpace(string(c.Value)), "=")
				n, _ := strconv.ParseInt(argument, 10, 64)
				line := fmt.Sprint(command, "@", c.Time)
				switch command {
				case "set":
					c.SendAt("t/log", c.Key, []byte("timer"), n, "t")
				case "cancel":
					c.Cancel("t")
				case "echo":
					c.Send("t/log", c.Key, []byte("set="+argument))
				case "delay":
					c.SendLater("t/log", argument, []byte("delayed"), 1, "")
				case "flaky":
					if _, again := failed.LoadOrStore(c.Key+line, true); !again {
						return errors.New("not yet")
					}
					c.SendAt("t/log", c.Key, []byte("timer"), n, "")
				case "watermark":
					line = fmt.Sprint(line, "/", c.Watermark())
				}
				if functions.Ext(c.Ext, tags.InOrder) == nil {
					line += "!"
				}
				c.Put("out", c.Key, []byte(line))
				return nil
			},
		},
	}
}

// produceTimed produces records of the form "PARTITION TIME VALUE"; see allPartitions.
func produceTimed(c *runtimetest.Cluster, records ...string) {
	var all []runtimetest.Record
	for _, r := range records {
		fields := strings.SplitN(r, " ", 3)
		at, _ := strconv.ParseInt(fields[1], 10, 64)
		all = append(all, runtimetest.Record{Key: []byte(fields[0]), Value: []byte(fields[2]), Time: time.UnixMilli(at)})
	}
	c.Broker.ProduceRecord("in", all...)
}

// passTime moves the watermark of all partitions to just before a time.
func passTime(c *runtimetest.Cluster, at int) {
	for _, p := range allPartitions {
		produceTimed(c, fmt.Sprintf("%c %d :clock:tick", p, at))
	}
	time.Sleep(10 * time.Second)
}

func wantLog(t *testing.T, c *runtimetest.Cluster, key, want string) {
	t.Helper()
	var got []string
	for _, r := range c.Broker.Records("out") {
		if string(r.Key) == key {
			got = append(got, string(r.Value))
		}
	}
	if strings.Join(got, " ") != want {
		t.Fatalf("key %s received\n%s, want\n%s", key, strings.Join(got, " "), want)
	}
}

func orderedJob(c *runtimetest.Cluster, parallelism int) *functions.Job {
	job := c.Job("job", "v1", parallelism, "t/entry")
	job.Modules[0].Retry = functions.Retry{Attempts: 2, Backoff: time.Second, MaxBackoff: time.Second}
	return job
}

func TestOrderedMessagesMergeWithTimersAcrossInterruptions(t *testing.T) {
	onEveryBackend(t, orderedLog(&functions.OrderSpec{Priority: []string{"price"}}), func(t *testing.T, b *backed) {
		c := b.Cluster
		c.Deploy(orderedJob(c, 2))
		for i, interrupt := range []func(){
			func() {},
			func() { c.Crash(); c.Start(); running(t, c, "job") },
			func() { scale(t, c, 5) },
			func() { moved(t, c, orderedJob(c, 1), "moved") },
		} {
			expand := strings.NewReplacer("K", fmt.Sprint("k", i), "T", fmt.Sprint(i+1)).Replace
			produceTimed(c, strings.Split(expand("c T10 :K:third,c T20 :K:set=T25,c T25 :K:watermark,c T40 :K:cancel,c T60 :K:last,"+
				"b T10 :K:second,b T30 :K:set=T45,b T50 :K:flaky=T55,"+
				"a T10 :K:first,a T57 :K:echo=T58"), ",")...)
			time.Sleep(10 * time.Second)
			wantLog(t, c, expand("K"), "")
			interrupt()
			produceTimed(c, expand("d T10 price:K:price"))
			passTime(c, (i+1)*100+90)
			wantLog(t, c, expand("K"), expand("price@T10 first@T10 second@T10 third@T10 set@T20 watermark@T25/T24 timer@T25 set@T30 cancel@T40 "+
				"flaky@T50 timer@T55 echo@T57 set@T57! timer@T58 last@T60"))
		}
		if view, err := c.Jobs.Job(t.Context(), "job"); err != nil || view.EventTime.Late != 0 {
			t.Errorf("%+v, %v", view.EventTime, err)
		}
	})
}

func TestARetryBlocksOnlyItsOrderedKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, orderedLog(&functions.OrderSpec{}))
		job := orderedJob(c, 1)
		job.Modules[0].Retry.Backoff, job.Modules[0].Retry.MaxBackoff = time.Minute, time.Minute
		c.Deploy(job)
		produceTimed(c, "a 10 :k:flaky=15", "a 20 :k:next", "a 20 :other:next")
		passTime(c, 30)
		produceTimed(c, "a 40 :other:more")
		passTime(c, 50)
		wantLog(t, c, "k", "")
		wantLog(t, c, "other", "next@20 more@40")
		scale(t, c, 2)
		time.Sleep(time.Minute)
		wantLog(t, c, "k", "flaky@10 timer@15 next@20")
	})
}

func TestLateMessagesForAnOrderedFunction(t *testing.T) {
	for accept, want := range map[bool]string{false: "delayed@10!", true: "delayed@10! late@20!"} {
		synctest.Test(t, func(t *testing.T) {
			c := start(t, orderedLog(&functions.OrderSpec{AcceptLate: accept}))
			c.Deploy(orderedJob(c, 2))
			produceTimed(c, "a 10 :sender:delay=7")
			passTime(c, 21)
			produceTimed(c, "a 20 :7:late", "a 21 :7:waits")
			time.Sleep(10 * time.Second)
			wantLog(t, c, "7", want)
			dead := c.Broker.Records("dead")
			if len(dead) == 0 != accept || !accept && !strings.Contains(fmt.Sprint(dead[0].Headers), "late message") {
				t.Errorf("accept %v: dead letters %v", accept, dead)
			}
			if view, err := c.Jobs.Job(t.Context(), "job"); err != nil || view.EventTime.Late == 0 {
				t.Errorf("%+v, %v", view.EventTime, err)
			}
			c.Call("t/log", "asked", "request")
			time.Sleep(time.Second)
			if !slices.ContainsFunc(c.Broker.Records("out"), func(r runtimetest.Record) bool { return string(r.Key) == "asked" && r.Value[len(r.Value)-1] == '!' }) {
				t.Error("the request was not delivered at once")
			}
		})
	}
}

func TestWaitingMessagesAreErasedWithTheirKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, orderedLog(&functions.OrderSpec{}))
		c.Deploy(orderedJob(c, 2))
		produceTimed(c, "a 10 :ann:secret", "a 10 :bob:kept")
		time.Sleep(10 * time.Second)
		result, err := c.Jobs.Erase(t.Context(), "job", jobmanager.Erasure{Keys: []string{"ann"}})
		if err != nil || !strings.Contains(fmt.Sprint(result), "waiting messages") {
			t.Errorf("%+v, %v", result, err)
		}
		passTime(c, 20)
		wantLog(t, c, "ann", "")
		wantLog(t, c, "bob", "kept@10")
	})
}

func TestWaitingMessagesOutliveTheOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, orderedLog(&functions.OrderSpec{}))
		c.Modules["v2"] = orderedLog(nil)
		c.Deploy(orderedJob(c, 2))
		produceTimed(c, "a 12 :k:watermark", "b 10 :k:set=11")
		time.Sleep(10 * time.Second)
		c.Deploy(c.Job("job", "v2", 2, "t/entry"))
		passTime(c, 20)
		wantLog(t, c, "k", "set@10 timer@11 watermark@12/11")
		produceTimed(c, "a 30 :k:set=31")
		passTime(c, 40)
		wantLog(t, c, "k", "set@10 timer@11 watermark@12/11 set@30! timer@31!")
	})
}

func TestTheEndOfInputReachesATimerAfterTheLastMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, runtimetest.Module{{Type: "t/tick", EventTime: &functions.EventTimeSpec{Ordered: &functions.OrderSpec{}}, Run: func(c *runtimetest.Call) error {
			c.Put("out", c.Key, fmt.Appendf(nil, "%s@%d", c.Value, c.Time))
			if c.Watermark() != functions.EndOfTime && string(c.Value) != "last" {
				c.SendAt("t/tick", c.Key, []byte("tick"), c.Time+10, "t")
			}
			return nil
		}}})
		produceTimed(c, "a 25 last", "a 0 first")
		job := bounded(c, 2, "t/tick")
		job.Ingresses[0].Watermark.OutOfOrderness = time.Minute
		c.Deploy(job)
		time.Sleep(10 * time.Second)
		wantLog(t, c, "a", "first@0 tick@10 tick@20 last@25 tick@30")
	})
}

func TestAtAQuotaOnlyThePartitionsThatHoldTheWatermarkAreRead(t *testing.T) {
	const records = 16_000
	for name, quota := range map[string]functions.Quota{"state": {State: 2 << 20}, "storage": {Storage: 4 << 20}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, orderedLog(&functions.OrderSpec{}))
				c.Deploy(orderedJob(c, 4)) // this broker can pause only all partitions of a task
				limitDefault(t, c, quota)
				produce := func(partition rune, padding int) {
					var all []string
					for i := range records {
						all = append(all, fmt.Sprintf("%c %d :k%d:x%*s", partition, i, i%7, padding, ""))
					}
					produceTimed(c, all...)
				}
				produce('a', 500)
				time.Sleep(time.Minute)
				view, err := c.Jobs.Job(t.Context(), "job")
				if waiting := view.EventTime.OrderedBytes; err != nil || waiting < 1<<20 || waiting > records*500*3/4 {
					t.Fatalf("%d bytes are waiting: %v; %+v", waiting, err, defaultUsage(t, c))
				}
				for _, partition := range "bcd" {
					produce(partition, 0)
				}
				passTime(c, records)
				time.Sleep(time.Hour)
				if got := c.Broker.Count("out"); got != 4*records {
					view, err := c.Jobs.Job(t.Context(), "job")
					t.Errorf("%d of %d messages were delivered at %+v, %+v: %v", got, 4*records, view.EventTime, defaultUsage(t, c).Used, err)
				}
			})
		})
	}
}

func TestAQuietReplayPublishesOnlyTheMessagesThatWereStillWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := undoer{start(t, orderedLog(&functions.OrderSpec{})), t}
		job := orderedJob(u.Cluster, 2)
		job.RestorePoints = functions.RestorePoints{KeepInput: true}
		u.Deploy(job)
		passTime(u.Cluster, 5)
		point := u.keep()
		produceTimed(u.Cluster, "a 10 :k:delivered")
		passTime(u.Cluster, 20)
		produceTimed(u.Cluster, "a 30 :k:waiting")
		time.Sleep(10 * time.Second)
		input := replayplan.Input{RepeatedOutput: "skip", AcceptRepeats: true}
		u.ok(u.Jobs.Restore(t.Context(), "job", jobmanager.RestoreRequest{At: point, Options: replayplan.Options{Input: input}}))
		time.Sleep(time.Minute)
		scale(t, u.Cluster, 3)
		passTime(u.Cluster, 40)
		wantLog(t, u.Cluster, "k", "delivered@10 waiting@30")
	})
}

func TestThePlanOfAJobWithAnOrderedFunction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, orderedLog(&functions.OrderSpec{}))
		c.Modules["typo"] = orderedLog(&functions.OrderSpec{Priority: []string{"prize"}})
		for want, change := range map[string]func(*functions.Job){
			"no ingress has a watermark":  func(j *functions.Job) { j.Ingresses = nil },
			"ingress in has no watermark": func(j *functions.Job) { j.Ingresses[0].Watermark.Strategy = functions.WatermarkNone },
			"schedule s has no watermark": func(j *functions.Job) {
				j.Schedules = []functions.Schedule{{ID: "s", Target: j.Ingresses[0].Topics[0].Targets[0]}}
			},
			`lists "prize"`: func(j *functions.Job) { j.Modules[0].Description = c.Modules["typo"].Description() },
		} {
			job := c.Job("job", "v1", 1, "t/log")
			change(job)
			if err := job.Validate(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		for w, want := range map[functions.Watermark]string{
			{}: "set watermark.idleTimeout and followClock", {IdleTimeout: time.Second}: "set watermark.followClock", {IdleTimeout: time.Second, FollowClock: true}: "",
		} {
			job := orderedJob(c, 1)
			job.Ingresses[0].Watermark = w
			if got := strings.Join(c.Deploy(job).Warnings, ""); !strings.Contains(got, want) || want == "" && strings.Contains(got, "ordered") {
				t.Errorf("%+v: warnings %q, want %q", w, got, want)
			}
		}
	})
}

func TestTiesKeepTheirOrderThroughTheServiceCallsOfAStatelessFunction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		module := orderedLog(&functions.OrderSpec{})
		forward := module[0].Run
		module[0].Handlers = []functions.HandlerSpec{{Name: "done", Access: "internal"}}
		module[0].Run = func(c *runtimetest.Call) error {
			if c.Kind != functions.KindIngress {
				return forward(c)
			}
			c.Effect(abi.Op{Kind: abi.Request, Target: []byte("echo"), Type: []byte("POST"), Key: []byte("/"), Topic: []byte("done"), Value: c.Value})
			return nil
		}
		c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
		c.Modules["v1"], c.Configure = module, func(c *taskmanager.Config) {
			c.CallService = func(_ context.Context, r *router.ServiceRequest) (router.ServiceResponse, error) {
				if strings.Contains(string(r.Body), "slow") {
					time.Sleep(time.Second)
				}
				return router.ServiceResponse{Status: 200, Body: r.Body}, nil
			}
		}
		c.Start()
		c.Ready()
		job := orderedJob(c, 2)
		job.Services = []functions.Service{{ID: "echo", Concurrency: 8, Retry: functions.Retry{Attempts: 3}}}
		c.Deploy(job)
		produceTimed(c, "a 10 :k:slow", "a 10 :k:fast")
		passTime(c, 20)
		wantLog(t, c, "k", "slow@10 fast@10")
	})
}

func TestAnOrderedFunctionThatNamesItselfCanSendToItsOtherKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		spec := &functions.EventTimeSpec{After: typeNames(t, "t/ring"), Ordered: &functions.OrderSpec{}}
		c := start(t, runtimetest.Module{{Type: "t/ring", EventTime: spec, Run: func(c *runtimetest.Call) error {
			c.Put("out", c.Key, fmt.Appendf(nil, "%s@%d", c.Value, c.Time))
			if c.Key == "a" {
				c.Effect(abi.Op{Kind: abi.Stamp, Delay: c.Time + 5})
				c.Send("t/ring", "b", []byte("sent"))
			}
			return nil
		}}})
		produceTimed(c, "a 10 x", "a 20 x", "b 12 read", "b 30 read")
		c.Deploy(bounded(c, 2, "t/ring"))
		time.Sleep(10 * time.Second)
		wantLog(t, c, "b", "read@12 sent@15 sent@25 read@30")
	})
}
