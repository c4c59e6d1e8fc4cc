package integration_test

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// payingModule makes equal payments in many ways. A bad version first adds other effects.
func payingModule(bad bool) runtimetest.Module {
	payer := func(c *runtimetest.Call) error {
		pay := func(path, handler string) {
			c.Effect(abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("POST"), Key: []byte(path), Topic: []byte(handler)})
		}
		if string(abi.PseudoHeader(c.Ext, abi.HeaderHandler)) == "done" {
			c.Put("out", c.Key, []byte("paid"))
		} else if bad {
			pay("/bug", "done")
			c.Send("t/pay#done", c.Key, nil)
		}
		for range 2 {
			switch string(abi.PseudoHeader(c.Ext, abi.HeaderHandler)) + string(c.Value) {
			case "pay", "next":
				pay("/", "done")
			case "send":
				c.SendWith("t/pay", "other", []byte("pay"), c.Ext)
			case "timer":
				c.SendLater("t/pay", c.Key, []byte("pay"), 1000, "")
			case "result":
				pay("/", "next")
			case "stream":
				pay("/stream", "next")
			}
		}
		return nil
	}
	step := func(c *runtimetest.Call) error {
		for _, target := range []string{"", "", "t/pay", "t/pay"} {
			c.Send(target, c.Key, c.Value)
		}
		return nil
	}
	flow := func(r *guests.Run) abi.Record {
		if bad {
			r.Do(guests.Command(abi.RecordRequest, "pay", "/bug", ""))
		}
		for range 2 {
			r.Do(guests.Command(abi.RecordRequest, "pay", "/", fmt.Sprintf("%x", r.Start.Key)))
			switch string(r.Start.Value) {
			case "child":
				r.Do(guests.Call("t/flow", "", ""))
			case "call":
				r.Do(guests.Call("t/pay", "other", "pay"))
				r.Step(guests.Command(abi.RecordSend, "t/pay", "other", "pay"))
			case "continue":
				return guests.Command(abi.RecordContinue, "", "", "")
			}
		}
		r.Step(guests.Command(abi.RecordEmit, "out", r.Key, "paid"))
		return guests.Return("")
	}
	return runtimetest.Module{
		{Type: "t/pay", Run: payer, Handlers: []functions.HandlerSpec{{Name: "done", Access: "internal"}, {Name: "next", Access: "internal"}}},
		{Type: "t/step", Step: true, Run: step}, runtimetest.Workflow("t/flow", (&guests.Guest{Body: flow}).Activate),
	}
}

// keyRecorder is a service that records the keys of the payments that it accepts.
type keyRecorder struct {
	mu   sync.Mutex
	keys []string
	busy map[string]bool // the next request with the key gets 409
}

type emptyParts int

func (n *emptyParts) Next() ([]byte, error) {
	if *n == 0 {
		return nil, io.EOF
	}
	*n--
	return nil, nil
}

func (k *keyRecorder) call(_ context.Context, r *router.ServiceRequest) (router.ServiceResponse, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.busy[r.IdempotencyKey] = !k.busy[r.IdempotencyKey]
	switch {
	case !k.busy[r.IdempotencyKey]:
		return router.ServiceResponse{Status: 409}, nil
	case r.Path == "/stream":
		return router.ServiceResponse{Status: 200, Rest: new(emptyParts(1))}, nil
	case r.Path != "/bug":
		k.keys = append(k.keys, r.IdempotencyKey)
	}
	return router.ServiceResponse{Status: 200}, nil
}

// settled waits for the job, and returns the distinct keys since the last call.
func (k *keyRecorder) settled() (keys []string) {
	time.Sleep(time.Minute)
	k.mu.Lock()
	defer k.mu.Unlock()
	keys, k.keys = k.keys, nil
	slices.Sort(keys)
	return slices.Compact(keys)
}

func TestAReplayRepeatsEveryKeyAndSharesNone(t *testing.T) {
	for name, payments := range map[string]int{
		"pay pay": 6, "pay send": 12, "pay timer": 12, "pay result": 18, "pay stream": 36, "pay pay steps": 24, "pay pay ingresses": 12,
		"flow pay": 4, "flow child": 12, "flow call": 20, "flow continue": 6,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { replayPayments(t, append(strings.Fields(name), ""), payments) })
		})
	}
}

func (u undoer) replayQuietly(job, at string) {
	u.t.Helper()
	r := jobmanager.RestoreRequest{At: at}
	r.RepeatedOutput, r.AcceptRepeats = "skip", true
	u.ok(u.Jobs.Restore(u.t.Context(), job, r))
}

// replayPayments takes a function, its input and a variant of the job.
func replayPayments(t *testing.T, words []string, payments int) {
	u, service := undoer{runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead")), t}, &keyRecorder{busy: map[string]bool{}}
	u.Modules["good"], u.Modules["bad"], u.Log = payingModule(false), payingModule(true), io.Discard
	u.Configure = func(c *taskmanager.Config) { c.CallService = service.call }
	u.Start()
	u.Ready()
	for i, digest := range []string{"good", "bad"} {
		job := u.Job("job", digest, 1+i, "t/"+words[0])
		job.RestorePoints.KeepInput, job.Modules[0].Time = true, time.Second
		job.Services = []functions.Service{{ID: "pay", Timeout: time.Second, Concurrency: 8, Retry: functions.Retry{Attempts: 2, Backoff: time.Second, MaxBackoff: time.Second}}}
		switch words[2] {
		case "steps":
			job.Ingresses[0].Topics[0].Steps = typeNames(t, "t/step")
		case "ingresses":
			job.Ingresses = append(job.Ingresses, job.Ingresses[0])
			job.Ingresses[1].ID = "second"
		}
		u.Deploy(job)
		u.Call("t/pay", "ann", "nothing")
	}
	for _, key := range []string{"ann", "ann", "bob"} {
		u.Broker.Produce("in", key, []byte(words[1]))
	}
	before := service.settled()
	published := u.Broker.Count("out")
	u.replayQuietly("job", "")
	if after := service.settled(); len(before) != payments || !slices.Equal(before, after) {
		t.Errorf("want the same %d keys, got %d and %d:\n%v\n%v", payments, len(before), len(after), before, after)
	}
	if again := u.Broker.Count("out") - published; published == 0 || again > 0 {
		t.Errorf("the job published %d records, and the replay %d", published, again)
	}
}

func TestAJobRecognizesAReplayedCallWhileItsRestorePointLasts(t *testing.T) {
	withJobPair(t, 1, func(t *testing.T, p *jobPair) {
		u, job := undoer{p.Cluster, t}, p.shop("billing")
		job.RestorePoints.KeepInput = true
		p.Deploy(p.billing())
		p.Deploy(job)
		point, err := p.Jobs.CreateRestorePoint(t.Context(), "shop", "")
		u.ok(point, err)
		p.Call("s/f", "ann", "/t/f/k|add")
		p.want("ann", "20", time.Minute)
		p.crashFor(70 * time.Hour)
		p.last.Store(nil)
		u.replayQuietly("shop", fmt.Sprint(point.Checkpoint))
		time.Sleep(time.Minute)
		if p.last.Load() == nil {
			t.Error("the replay made no call")
		}
		p.wantCount("k", "1")
	})
}
