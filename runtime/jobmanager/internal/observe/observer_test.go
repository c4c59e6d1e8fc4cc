package observe

import (
	"log/slog"
	"testing"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/directory"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

func TestADeletedJobLeavesNoObservations(t *testing.T) {
	jobs := directory.New(nil)
	masters := &master.Factory{Jobs: jobs, Quotas: quotas.New(nil, nil), Log: slog.New(slog.DiscardHandler)}
	h := masters.Load(registry.NewRecord("ab12", 0, &registry.Version{Version: wire.Version{Number: 1}}, nil))
	jobs.Add(h)
	o := New(jobs)
	if o.Collect(h, &wire.Answer{}); len(o.byJob) != 1 {
		t.Fatal("the job is not observed")
	}
	jobs.Remove(h)
	o.Forget(h)
	if o.Collect(h, &wire.Answer{}); len(o.byJob) != 0 {
		t.Error("a late response brought back the observations of a deleted job")
	}
}
