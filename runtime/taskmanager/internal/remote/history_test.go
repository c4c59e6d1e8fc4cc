package remote_test

import (
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored/history"
)

func TestHistoryHasEachMessageAndItsFailuresButNoOutage(t *testing.T) {
	f := start(t, 2, func(j *functions.Job) {
		j.History = functions.History{Functions: []string{"t/f"}, HistoryLimit: functions.HistoryLimit{Last: 5, KeepFor: time.Hour}}
		j.Modules[0].Endpoints[0].Retry.Attempts = 3
	})
	for _, response := range []string{"", sending("missing"), "", sending("missing")} {
		f.respond(response)
		f.Scope.Steady += 1000
		f.Must(f.dispatcher.Turn())
	}
	f.respond(sending("f"))
	f.Expect("to f", "204")
	f.respond(sending())
	_, e := f.History(0, "f/k")
	if len(e) != 3 {
		t.Fatalf("%d entries, want 3", len(e))
	}
	if e[0].Outcome != history.Failed || e[0].Failures != 2 || e[1].Attempt != 3 || e[1].Effects[0].To.Function != "t/f" || e[2].Outcome != history.Succeeded {
		t.Errorf("%+v\n%+v\n%+v", e[0], e[1], e[2])
	}
}
