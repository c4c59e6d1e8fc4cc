package workflow

import (
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// Step describes one step of a run. Times are Unix milliseconds, or 0.
type Step struct {
	Number    uint32
	Kind      string // call, child, request, read, sleep, condition, signal, handler, update, send or emit
	Name, Key string // the Key of a request is its method and path
	Status    string // waiting, completed, failed, cancelled, abandoned, refused or unknown
	Code      int    // the HTTP status of the result
	Error     string
	Input     []byte
	Truncated bool   // Input is only the start of the value
	Result    []byte // of a handler, the latest signal or update
	Received  int    // the signals or updates of a handler; see also FoldReads

	IdempotencyKey string // of a request, if it is known

	Started, Finished, Due int64

	stream uint32 // of a read: the step of its request
}

const waiting, abandoned, refused, unknown = "waiting", "abandoned", "refused", "unknown"

func kindName(kind abi.RecordKind, child bool) string {
	switch {
	case child:
		return "child"
	case !isStep(kind):
		return "unknown"
	}
	return [...]string{"call", "request", "sleep", "signal", "send", "emit"}[kind-abi.RecordCall]
}

// Steps lists the steps in a run's journal.
func Steps(run *Run, journal []Entry) (steps []Step) {
	find := func(number uint32) *Step {
		if number-1 >= uint32(len(steps)) {
			return &Step{}
		}
		return &steps[number-1]
	}
	for i := range journal {
		event := &journal[i].Event
		if event.Kind == abi.RecordResult {
			find(event.Step).receive(event)
		}
		for _, c := range journal[i].Commands {
			switch s := find(c.Step); {
			case isStep(c.Kind):
				steps = append(steps, newStep(run, &c, event.Time))
			case c.Kind != abi.RecordDrop:
			case len(c.Name) > 0:
				s.Status, s.Result = abandoned, nil
			case c.Flags&abi.FlagCancelled != 0:
				s.finish(Cancelled.String(), event.Time)
			case s.Kind == "condition":
				s.finish(Completed.String(), event.Time)
			default:
				s.abandon(run, event.Time)
			}
		}
	}
	if run.Status.Finished() {
		for i := range steps {
			steps[i].abandon(run, run.Updated)
		}
	}
	return steps
}

// FoldReads removes the completed reads from the result of [Steps], which it modifies. Each of their
// requests gets the response as far as it was read, and the number of its parts in Received.
func FoldReads(steps []Step) []Step {
	folded := func(s Step) bool { return s.stream-1 < uint32(len(steps)) && s.Status == Completed.String() }
	for _, read := range steps {
		if !folded(read) {
			continue
		}
		request := &steps[read.stream-1]
		if request.Received == 0 {
			request.Received, request.Result = 1, slices.Clip(request.Result)
		}
		request.Received += min(len(read.Result), 1)
		request.Result, request.Finished = append(request.Result, read.Result...), read.Finished
	}
	return slices.DeleteFunc(steps, folded)
}

func (s *Step) isHandler() bool { return s.Kind == "handler" || s.Kind == "update" }

func (s *Step) receive(result *abi.Record) {
	if s.Status != waiting {
		return
	}
	s.Result, s.Error, s.Code = result.Value, string(result.Aux), int(result.Status)
	switch {
	case s.isHandler():
		s.Received++
	case s.Kind == "condition" && outcome(result) == Completed:
		s.Error = "timed out"
		s.finish(Failed.String(), result.Time)
	default:
		s.finish(outcome(result).String(), result.Time)
	}
}

// abandon ends a step without a result. For a handler, that is the normal end.
func (s *Step) abandon(run *Run, at int64) {
	switch {
	case s.isHandler():
		s.finish(Completed.String(), at)
	case s.Kind == "request" && (run.stopped || run.Status == Cancelled):
		s.finish(unknown, at)
	default:
		s.finish(abandoned, at)
	}
}

func (s *Step) finish(status string, at int64) {
	if s.Status != waiting {
		return
	}
	if status == Cancelled.String() && (s.Kind == "request" || s.Kind == "call") {
		status = unknown
	}
	s.Status, s.Finished = status, at
}

func newStep(run *Run, c *Command, now int64) Step {
	s := Step{Number: c.Step, Key: string(c.Key), Status: waiting, Input: c.Value, Truncated: c.truncated(), Started: now}
	p := Pending{Kind: c.Kind, Child: c.Child, Name: c.Name, endless: c.Flags&abi.FlagEndless != 0}
	s.Kind, s.Name = p.Describe()
	if c.Kind == abi.RecordRequest {
		s.Key = string(c.Aux) + " " + s.Key
	}
	s.stream = streamOf(c.Kind, c.Name)
	if own := c.ownKey(); own != nil {
		s.IdempotencyKey = string(own)
	} else if c.derivedKey {
		s.IdempotencyKey = run.originOf(firstAttempt(&c.Record), c.position).key(c.Hash)
	}
	if (c.Kind == abi.RecordSleep || c.Time > 0) && !p.endless && !isMarker(&c.Record) {
		s.Due = now + max(c.Time, 0)
	}
	if isRefused(&c.Record) {
		s.Status, s.Finished = refused, now
	} else if !hasResult(c.Kind) {
		s.Status, s.Finished = Completed.String(), now
	}
	return s
}

func outcome(result *abi.Record) Status {
	switch {
	case result.Flags&abi.FlagCancelled != 0:
		return Cancelled
	case result.Flags&abi.FlagFailed != 0:
		return Failed
	}
	return Completed
}
