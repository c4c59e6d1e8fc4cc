package workflow

import "github.com/weir-run/weir/sdk/abi"

// Step describes one step of a run. Times are Unix milliseconds, or 0.
type Step struct {
	Number    uint32
	Kind      string // call, child, request, sleep, signal, send or emit
	Name, Key string // the Key of a request is its method and path
	Status    string // waiting, completed, failed, cancelled or abandoned
	Code      int    // the HTTP status of the result
	Error     string
	Input     []byte // the first 64 bytes
	Result    []byte

	Started, Finished, Due int64
}

const waiting = "waiting"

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
	finish := func(number uint32, status string, at int64) *Step {
		if number-1 >= uint32(len(steps)) || steps[number-1].Status != waiting {
			return &Step{}
		}
		s := &steps[number-1]
		s.Status, s.Finished = status, at
		return s
	}
	for i := range journal {
		event := &journal[i].Event
		if event.Kind == abi.RecordResult {
			s := finish(event.Step, outcome(event).String(), event.Time)
			s.Result, s.Error, s.Code = event.Value, string(event.Aux), int(event.Status)
		}
		for _, c := range journal[i].Commands {
			if c.Kind == abi.RecordDrop && len(c.Name) > 0 && c.Step-1 < uint32(len(steps)) {
				steps[c.Step-1].Status, steps[c.Step-1].Result = "abandoned", nil
			} else if c.Kind == abi.RecordDrop {
				finish(c.Step, "abandoned", event.Time)
			} else if isStep(c.Kind) {
				steps = append(steps, newStep(&c, event.Time))
			}
		}
	}
	if run.Status.Finished() {
		for i := range steps {
			finish(steps[i].Number, "abandoned", run.Updated)
		}
	}
	return steps
}

func newStep(c *Command, now int64) Step {
	s := Step{Number: c.Step, Kind: kindName(c.Kind, c.Child), Name: string(c.Name), Key: string(c.Key), Status: waiting, Input: c.Value, Started: now}
	if c.Kind == abi.RecordRequest {
		s.Key = string(c.Aux) + " " + s.Key
	}
	if c.Kind == abi.RecordSleep || c.Time > 0 {
		s.Due = now + max(c.Time, 0)
	}
	if !hasResult(c.Kind) {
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
