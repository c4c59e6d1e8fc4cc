// Package workflowguest is a minimal guest side of the workflow ABI, for tests of the host.
//
// It suspends a run by remembering its events and running the body again, so it needs no goroutines.
package workflowguest

import (
	"bytes"
	"sync"

	"github.com/weir-run/weir/sdk/abi"
)

// Guest runs one workflow. It is safe for concurrent use.
type Guest struct {
	// Body returns the command that ends the run. It panics with an error to fail the activation.
	Body func(*Run) abi.Record
	// Echo, if it is not nil, takes the place of Body for a start with abi.FlagEcho.
	Echo func(input []byte) abi.Record
	// EvictEvery, if it is not 0, evicts a run after every so many of its events.
	EvictEvery int
	// Capacity, if it is not 0, evicts a run after so many activations of other runs.
	Capacity int

	mu     sync.Mutex // guards the fields below
	cache  map[string]suspended
	events int
	stored int
}

type suspended struct {
	token  uint64
	events []abi.Record
	stored int // Guest.stored at that time
}

// Events returns the number of events that the guest has received, including replayed ones.
func (g *Guest) Events() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.events
}

// Activate handles one activation.
func (g *Guest) Activate(key string, activation []byte) ([]byte, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	var header abi.Activation
	records, _ := header.Parse(bytes.Clone(activation))
	s := g.cache[key]
	if delete(g.cache, key); header.From == 0 {
		s = suspended{}
	} else if s.token != header.From || g.Capacity > 0 && g.stored-s.stored >= g.Capacity {
		return (&abi.Record{Kind: abi.RecordMiss}).Append(nil), nil
	}
	r := &Run{Key: key, Version: header.Version, seen: len(s.events), events: s.events, results: map[uint32]abi.Record{}}
	var event abi.Record
	for rest, ok := event.Parse(records); ok; rest, ok = event.Parse(rest) {
		r.events = append(r.events, event)
		g.events++
	}
	body := g.Body
	if event.Kind == abi.RecordStart && event.Flags&abi.FlagEcho != 0 {
		body = func(*Run) abi.Record { return Return(string(event.Value)) }
		if g.Echo != nil {
			body = func(*Run) abi.Record { return g.Echo(event.Value) }
		}
	}
	err := r.run(body)
	if g.cache == nil {
		g.cache = map[string]suspended{}
	}
	if err == nil && (g.EvictEvery == 0 || event.Flags&abi.FlagReplayed != 0 || len(r.events)%g.EvictEvery != 0) {
		g.stored++
		g.cache[key] = suspended{header.To, r.events, g.stored}
	}
	return r.reply, err
}

// Run is the context of a body.
type Run struct {
	Key       string
	Version   uint32
	Start     abi.Record
	Settings  []abi.Record
	Cancelled bool
	Draws     uint32 // of random numbers in this turn, which a body may set

	events   []abi.Record
	at, seen int // the current event, and the first one of this activation
	steps    uint32
	results  map[uint32]abi.Record
	reply    []byte
}

type blocked struct{}

func (r *Run) run(body func(*Run) abi.Record) (err error) {
	defer func() {
		if cause := recover(); cause != nil && cause != (blocked{}) {
			err = cause.(error)
		}
	}()
	for r.events[r.at].Kind == abi.RecordSetting {
		r.at++
	}
	r.Settings, r.Start = r.events[:r.at], r.events[r.at]
	r.Write(body(r))
	r.Write(abi.Record{Kind: abi.RecordYield})
	return nil
}

// Write emits any record.
func (r *Run) Write(c abi.Record) {
	if r.at >= r.seen {
		r.reply = c.Append(r.reply)
	}
}

// Step emits a step, and returns its number.
func (r *Run) Step(c abi.Record) uint32 {
	r.steps++
	c.Step = r.steps
	r.Write(c)
	return c.Step
}

// Do makes a step, and waits for its result.
func (r *Run) Do(c abi.Record) abi.Record { return r.Await(r.Step(c)) }

// Await returns the first result of any of the steps.
func (r *Run) Await(steps ...uint32) abi.Record {
	for {
		for _, step := range steps {
			if result, ok := r.results[step]; ok {
				return result
			}
		}
		r.Write(abi.Record{Kind: abi.RecordYield, Step: r.Draws})
		r.Draws = 0
		if r.at++; r.at == len(r.events) {
			panic(blocked{})
		}
		event := r.events[r.at]
		r.results[event.Step], r.Cancelled = event, r.Cancelled || event.Kind == abi.RecordCancel
	}
}

// Next is Await, but consumes the result, as for the step of a Handle.
func (r *Run) Next(steps ...uint32) abi.Record {
	result := r.Await(steps...)
	delete(r.results, result.Step)
	return result
}

// Handle returns the step of a handler, which gets every signal with a name, or every update with abi.UpdatePrefix.
func Handle(name string) abi.Record {
	return abi.Record{Kind: abi.RecordWait, Name: []byte(name), Flags: abi.FlagEndless}
}

// Answer ends an update, with an error or without.
func (r *Run) Answer(update abi.Record, fails bool) {
	answer := abi.Record{Kind: abi.RecordAnswer, Time: update.Arrival()}
	if fails {
		answer.Flags = abi.FlagFailed
	}
	r.Write(answer)
}

// Command returns a command with a target.
func Command(kind abi.RecordKind, name, key, value string) abi.Record {
	c := abi.Record{Kind: kind, Name: []byte(name), Key: []byte(key), Value: []byte(value)}
	if kind == abi.RecordRequest {
		c.Aux = []byte("POST")
	}
	return c
}

// Call returns a call of a function or a child.
func Call(name, key, value string) abi.Record { return Command(abi.RecordCall, name, key, value) }

// Wait returns a wait for a signal.
func Wait(name string) abi.Record { return Command(abi.RecordWait, name, "", "") }

// Sleep returns a sleep.
func Sleep(millis int64) abi.Record { return abi.Record{Kind: abi.RecordSleep, Time: millis} }

// Return returns the command that completes a run.
func Return(value string) abi.Record { return Command(abi.RecordReturn, "", "", value) }

// End returns the command that ends a run with the outcome of a step.
func End(result abi.Record) abi.Record {
	if result.Flags&abi.FlagFailed == 0 {
		return Return(string(result.Value))
	}
	return abi.Record{Kind: abi.RecordFail, Flags: result.Flags & abi.FlagCancelled, Status: result.Status, Aux: result.Aux}
}
