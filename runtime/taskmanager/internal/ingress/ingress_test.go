package ingress

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
)

func TestInvalidRecordsAreReportedWithTheirOwnCause(t *testing.T) {
	for want, record := range map[string]router.Record{
		"the limit for keys": {Key: make([]byte, keyed.MaxKeyBytes+1), Value: []byte("v")},
		"invalid.maxBytes":   {Key: []byte("k"), Value: []byte("v"), Oversized: true},
		"no key":             {Value: []byte("v")},
		"tombstone":          {Key: []byte("k")},
	} {
		if _, cause, _ := admit(&functions.Ingress{}, &plan.Route{}, &record); !strings.Contains(cause, want) {
			t.Errorf("cause %q does not mention %q", cause, want)
		}
	}
}

// resolving is an ingress without partitions whose start offsets resolve when the test says so.
type resolving struct {
	router.Ingress
	resolved bool
}

func (r *resolving) Positions() ([]router.Position, bool) { return nil, r.resolved }

func TestOffsetsThatMissedASnapshotRequestAnother(t *testing.T) {
	rd, source, spec := &Reader{Task: effects.Task{Scope: tasktest.NewScope(t, nil)}}, &resolving{}, &functions.Ingress{ID: "in"}
	spec.Start.Type = "latest"
	rd.Add(spec, source, false, nil)
	if rd.CheckStarts() || rd.Unresolved() != "in" {
		t.Fatal("want an unresolved ingress and no request")
	}
	source.resolved = true
	if !rd.CheckStarts() || rd.CheckStarts() || rd.Unresolved() != "" {
		t.Error("want exactly one request after the offsets resolve")
	}
}
