package sim

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/internal/stored/report"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// The job "registry" is the model of "undoing unchanged code changes nothing". Each key appends a letter
// for each of its events, so its state shows their order. After an undo, a key must repeat the letters
// that it had, unless the report names it. Its service remembers no keys, so a replay holds every call.
const (
	registryJob      = "registry"
	registryTopic    = "sim-registry"
	registryType     = "registry/page"
	notaryID         = "notary"
	agentPrefix      = "agent-"
	registryDeadline = 3 * time.Second
)

// The events of a key. A wallet gets the last two, and a deed the others.
const (
	deedOpened   = "o" // calls the notary, and sets a timer
	deedSigned   = "r" // the result, which calls again
	deedFiled    = "s" // the second result
	deedDue      = "t"
	deedHanded   = "a" // like deedOpened, but an agent with another key calls, and forwards the results
	deedNoted    = "n" // a later record
	walletFilled = "d" // a request
	walletDrawn  = "x" // a message from another key's request, which its client sends after the first is answered
)

// registryModel belongs to the scheduler's goroutine, except for clients.
type registryModel struct {
	events  map[string]int      // by key, the letters that it must end with
	undone  map[string][]string // by key, its states before each undo
	named   map[string]bool     // by a report
	clients atomic.Int64        // that are not done
	undoAt  time.Time           // of the last request, which the next JobManager may still carry out
	races   races
}

// races notes the keys whose timer ran at about the same time as a message from another key. The input
// log has no such messages, so a replay does not promise their order. Tasks call it concurrently.
type races struct {
	timer, message, raced sync.Map // by key; the first two have the time of the last one
}

func (r *races) note(key, event string) {
	own, other := &r.message, &r.timer
	if event == deedDue {
		own, other = other, own
	} else if event != strings.ToUpper(deedSigned) && event != strings.ToUpper(deedFiled) {
		return
	}
	own.Store(key, time.Now())
	if last, ok := other.Load(key); ok && time.Since(last.(time.Time)) < 500*time.Millisecond {
		r.raced.Store(key, true)
	}
}

func registry() *sideJob {
	return &sideJob{
		name: registryJob, namespace: "default", topic: registryTopic, target: registryType,
		module: func(w *world, _ int) runtimetest.Module {
			run := func(c *runtimetest.Call) error {
				w.registry.races.note(c.Key, string(c.Value))
				return registryPage(c)
			}
			handlers := []functions.HandlerSpec{{Name: deedSigned, Access: abi.AccessInternal}, {Name: deedFiled, Access: abi.AccessInternal}}
			return runtimetest.Module{{Type: registryType, States: []string{sideState}, Handlers: handlers, Run: run}}
		},
		configure: func(_ *world, job *functions.Job) {
			job.Parallelism = 2
			job.Services = []functions.Service{{ID: notaryID, URL: "http://notary.invalid", Timeout: time.Minute, Concurrency: 16, Retry: functions.Retry{Attempts: 1}}}
			job.RestorePoints = functions.RestorePoints{Every: time.Second, KeepFor: 1000 * time.Hour, KeepInput: true}
		},
		committed: (*world).noteRegistry,
		tend: func(w *world, ctx context.Context, jobs *jobmanager.Manager) error {
			return w.completeHeld(ctx, jobs, registryJob)
		},
	}
}

func registryPage(c *runtimetest.Call) error {
	event := string(c.Value)
	if handler := abi.PseudoHeader(c.Ext, abi.HeaderHandler); len(handler) > 0 {
		event = string(handler)
	}
	call := func(handler string) {
		c.Effect(abi.Op{Kind: abi.Request, Target: []byte(notaryID), Type: []byte(http.MethodPost), Key: []byte("/" + c.Key + "/" + handler), Topic: []byte(handler)})
	}
	switch {
	case strings.HasPrefix(event, "wallet-"):
		c.Send(registryType, event, []byte(walletDrawn))
		return nil
	case strings.HasPrefix(c.Key, agentPrefix):
		if event == deedHanded {
			call(deedSigned)
			return nil
		}
		c.Send(registryType, strings.TrimPrefix(c.Key, agentPrefix), []byte(strings.ToUpper(event)))
		if event == deedSigned {
			call(deedFiled)
		}
		return nil
	case event == deedHanded:
		c.Send(registryType, agentPrefix+c.Key, c.Value)
		c.SendLater(registryType, c.Key, []byte(deedDue), registryDeadline.Milliseconds(), "deadline")
	case event == deedOpened:
		call(deedSigned)
		c.SendLater(registryType, c.Key, []byte(deedDue), registryDeadline.Milliseconds(), "deadline")
	case event == deedSigned:
		call(deedFiled)
	}
	c.Set(0, append(slices.Clone(c.States[0]), event...))
	return nil
}

// callNotary misses the deadline of a slow deed's first call.
func (p *process) callNotary(ctx context.Context, r *router.ServiceRequest) (router.ServiceResponse, error) {
	if strings.Contains(r.Path, "slow-") && strings.HasSuffix(r.Path, deedSigned) {
		select {
		case <-time.After(registryDeadline + time.Second):
		case <-ctx.Done():
		}
	}
	if p.roundTrip(ctx, notaryID+r.Path) == died || ctx.Err() != nil {
		return router.ServiceResponse{}, errConnection
	}
	return router.ServiceResponse{Status: http.StatusOK}, nil
}

// enter opens a deed, adds a note to one, or starts a client that fills a wallet and then draws on it.
func (w *world) enter() {
	m := &w.registry
	if m.events == nil {
		m.events = map[string]int{}
	}
	n := len(m.events)
	kind := pick(w.random, "deed", "deed", "slow", "wallet", "wallet", "note")
	key := fmt.Sprint(kind, "-", n)
	if noted := fmt.Sprint("deed-", w.random.IntN(n+1)); kind == "note" && m.events[noted] > 0 {
		w.scheduler.note("note on %s", noted)
		m.events[noted]++
		w.logs.produce(registryTopic, noted, deedNoted)
		return
	}
	w.scheduler.note("enter %s", key)
	if kind != "wallet" {
		m.events[key] = 4
		w.logs.produce(registryTopic, key, pick(w.random, deedOpened, deedHanded))
		return
	}
	m.events[key] = 2
	m.clients.Add(1)
	w.clients.Go(func() {
		if w.askRegistry(n, key, walletFilled) && w.askRegistry(n, fmt.Sprint("payer-", n), key) {
			m.clients.Add(-1)
		}
	})
}

// askRegistry sends a request until it is answered.
func (w *world) askRegistry(n int, key, body string) (answered bool) {
	for try := 0; w.scheduler.hold(nil, client, fmt.Sprint("registry/", n)) != died; try++ {
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout+time.Duration(n))
		answer, err := w.front.Load().dispatchVia(ctx, try, &router.Call{Namespace: "default", Type: registryType, Key: []byte(key), Body: []byte(body), Idempotency: key})
		cancel()
		if err == nil && answer.Status/100 == 2 {
			return true
		}
		time.Sleep(betweenTries)
	}
	return false
}

// undoRegistry restores the job to one of its older points, once it has something to undo.
func (w *world) undoRegistry() bool {
	c := w.sides.latest(registryJob)
	if !w.established() || !w.idle() || !slices.ContainsFunc(c.keys(), func(key string) bool { return len(c.values[key]) > 1 }) {
		return false
	}
	var request jobmanager.RestoreRequest
	request.RepeatedOutput, w.registry.undoAt = replayplan.Publish, time.Now()
	w.undoToOldPoint(registryJob, request)
	return true
}

// undoToOldPoint restores a side job to one of its older points.
func (w *world) undoToOldPoint(job string, request jobmanager.RestoreRequest) {
	p, choice := w.front.Load(), w.random.IntN(3)
	w.wishFor("undo the "+job, func(ctx context.Context, jobs *jobmanager.Manager) error {
		list, err := jobs.RestorePoints(ctx, job)
		if err := p.after("undo", err); err != nil || len(list.Points) == 0 {
			return err
		}
		var numbers []uint64
		for _, point := range list.Points {
			numbers = append(numbers, point.Checkpoint)
		}
		slices.Sort(numbers)
		request.At = fmt.Sprint(numbers[choice*choice%len(numbers)])
		_, err = jobs.Restore(ctx, job, request)
		return err
	})
}

// completeHeld completes a job's calls that have been held for longer than the deadline of a deed.
func (w *world) completeHeld(ctx context.Context, jobs *jobmanager.Manager, job string) error {
	p := w.front.Load()
	calls, err := jobs.HeldCalls(ctx, job, replayplan.CallFilter{}, 100)
	var ids []string
	for i := range calls.Held {
		if time.Since(calls.Held[i].HeldAt) > registryDeadline+time.Second {
			ids = append(ids, calls.Held[i].ID)
		}
	}
	for _, id := range ids {
		if err := p.after("decide", err); err != nil {
			return err
		}
		decision := replayplan.CallDecision{Action: replayplan.Complete, CallResponse: replayplan.CallResponse{Status: http.StatusOK}}
		_, err = jobs.DecideCalls(ctx, job, replayplan.CallFilter{IDs: []string{id}}, decision, "sim")
	}
	return err
}

// noteRegistry remembers the states that an undo replaces, and the keys that its report names.
func (w *world) noteRegistry(c, last *sideCommit) {
	m := &w.registry
	if m.undone == nil {
		m.undone, m.named = map[string][]string{}, map[string]bool{}
	}
	if last != nil && c.Restored != last.Restored {
		for key, value := range last.values {
			if value != c.values[key] {
				m.undone[key] = append(m.undone[key], value)
			}
		}
	}
	if c.Report.Counts[string(report.Overtook)] == 0 {
		return
	}
	values, _ := w.state(c.Manifest) // sideWritten has read it
	for k := range values {
		if _, owner, _, ok := stored.SplitKey([]byte(k.key)); ok && k.state == report.State {
			m.named[string(owner)] = true
		}
	}
}

func (w *world) registryComplete() bool {
	c := w.sides.latest(registryJob)
	if c == nil || !w.idle() || w.registry.clients.Load() > 0 || time.Since(w.registry.undoAt) < reviveAfter {
		return false
	}
	for key, events := range w.registry.events {
		if len(c.values[key]) < events {
			return false
		}
	}
	return true
}

func (w *world) judgeRegistry() {
	m, c := &w.registry, w.sides.latest(registryJob)
	for _, key := range c.keys() {
		now := c.values[key]
		if len(now) != m.events[key] {
			w.violate("undo", "%s has the events %q, want %d", key, now, m.events[key])
		}
		_, raced := m.races.raced.Load(key)
		for _, before := range m.undone[key] {
			if raced {
				before, now = strings.ReplaceAll(before, deedDue, ""), strings.ReplaceAll(now, deedDue, "")
			}
			switch {
			case m.named[key]:
				w.reach("report named a key")
			case !strings.HasPrefix(now, before):
				w.violate("undo", "%s had the events %q before an undo, and has %q after it, but no report names it", key, before, now)
			case before == walletFilled+walletDrawn:
				w.reach("requests kept their order")
			case strings.HasPrefix(before, deedOpened+deedDue):
				w.reach("timer kept its place")
			case strings.HasPrefix(before, deedHanded+strings.ToUpper(deedSigned)):
				w.reach("timer waited for another key's call")
			case strings.Contains(before, deedSigned):
				w.reach("timer waited for a held call")
			}
		}
	}
}
