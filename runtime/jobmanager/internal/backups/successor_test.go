package backups

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

func TestASuccessorKeepsTheNewSnapshotUnlessItSetsItsOwn(t *testing.T) {
	job := func(snapshot string) *functions.Job {
		return &functions.Job{Ingresses: []functions.Ingress{{ID: "rows", Settings: &functions.ConnectorSettings{Values: map[string]string{"snapshot": snapshot}}}}}
	}
	r := &registry.Record{Current: 1, Versions: make([]registry.Version, 1)}
	r.Versions[0].Number, r.Versions[0].Job = 1, *job("1")
	r.Amend(job("2"))
	r.Resumption = &registry.Resumption{Version: 1}
	for declared, want := range map[string]string{"1": "2", "5": "5"} {
		in := &job(declared).Ingresses[0]
		carrySettings(r, in)
		if got := in.Settings.Values["snapshot"]; got != want {
			t.Errorf("snapshot %s became %s; want %s", declared, got, want)
		}
	}
}
