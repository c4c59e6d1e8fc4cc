package callreview

import (
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/internal/stored/sentcall"
)

func TestReasonToHold(t *testing.T) {
	const (
		firstSent = 1_000_000
		timeout   = 30_000
		forgets   = firstSent + 3_600_000
		send      = replayplan.Reason("")
	)
	succeeded := func(at int64) sentcall.Send {
		return sentcall.Send{At: at, Outcome: replayplan.CallSucceeded, Digest: []byte("request+callee")}
	}
	failed := func(at int64) sentcall.Send { return sentcall.Send{At: at, Outcome: replayplan.CallFailed} }
	unknown := func(at int64) sentcall.Send { return sentcall.Send{At: at, Outcome: replayplan.CallUnknown} }
	history := func(sends ...sentcall.Send) func(*Attempt) { return func(a *Attempt) { a.Earlier = sends } }
	at := func(now int64, sends ...sentcall.Send) func(*Attempt) {
		return func(a *Attempt) { a.Now, a.Earlier = now, sends }
	}

	for _, c := range []struct {
		name   string
		change func(*Attempt) // of a call that repeats a success from a minute ago
		want   replayplan.Reason
	}{
		{"an identical call", func(*Attempt) {}, send},

		{"the timeout ends 1 ms before the key is forgotten", at(forgets-timeout-1, succeeded(firstSent)), send},
		{"the timeout ends when the key is forgotten", at(forgets-timeout, succeeded(firstSent)), replayplan.Forgotten},
		{"the request starts 1 ms before the key is forgotten", at(forgets-1, succeeded(firstSent)), replayplan.Forgotten},
		{"the key is forgotten", at(forgets+1, succeeded(firstSent)), replayplan.Forgotten},
		{"the first of two sends is remembered", at(forgets-timeout-1, unknown(firstSent), succeeded(firstSent+1)), send},
		{"only the later success is remembered", at(forgets-timeout, unknown(firstSent), succeeded(firstSent+1)), replayplan.Forgotten},
		{"only the success after a failure is remembered", at(forgets-timeout, failed(firstSent), succeeded(firstSent+1)), replayplan.Forgotten},
		{"only the second success is remembered", at(forgets-timeout, succeeded(firstSent), succeeded(firstSent+1)), replayplan.Forgotten},
		{"the time of the first send is unknown", at(forgets-timeout-1, succeeded(0)), replayplan.Forgotten},
		{"the service remembers no keys", func(a *Attempt) { a.Service.RemembersKeys, a.Now = 0, firstSent }, replayplan.Forgotten},
		{"the service is no longer declared", func(a *Attempt) { a.Service = nil }, replayplan.Forgotten},
		{"the success has no digest", func(a *Attempt) { a.Earlier[0].Digest = nil }, replayplan.Forgotten},

		{"no earlier call", history(), replayplan.Different},
		{"an earlier failure", history(failed(firstSent)), replayplan.Failed},
		{"an unknown outcome", history(unknown(firstSent)), replayplan.Unfinished},
		{"a failure after an unknown outcome", history(unknown(firstSent), failed(firstSent+1)), replayplan.Unfinished},
		{"a failure after a success", history(succeeded(firstSent), failed(firstSent+1)), send},

		{"another request", func(a *Attempt) { a.Digest = []byte("changed+callee") }, replayplan.Changed},
		{"another request, and a forgotten key", func(a *Attempt) { a.Digest, a.Now = []byte("changed"), forgets }, replayplan.Changed},
		{"another callee", func(a *Attempt) { a.Digest = []byte("request+other") }, replayplan.Changed},
		{"no callee yet", func(a *Attempt) { a.Digest = []byte("request") }, send},

		{"an identical call after a drop", func(a *Attempt) { a.AfterDrop = true }, replayplan.AfterDrop},
		{"a held call keeps its reason", func(a *Attempt) { a.Held, a.AfterDrop = replayplan.Unavailable, true }, replayplan.Unavailable},
		{"an operator sends a new call after a drop", func(a *Attempt) { a.Allowed, a.AfterDrop, a.Earlier = a.Now, true, nil }, send},
		{"an operator sends a forgotten key", func(a *Attempt) { a.Allowed, a.Now = forgets, forgets }, send},
	} {
		a := Attempt{
			Review:  sentcall.Review{Earlier: sentcall.History{succeeded(firstSent)}},
			Service: &functions.Service{Timeout: timeout * time.Millisecond},
			Digest:  []byte("request+callee"),
			Now:     firstSent + 60_000,
		}
		a.Service.RemembersKeys = time.Hour
		c.change(&a)
		if got := a.ReasonToHold(); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
