package jobmanager

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

func TestTheKafkaPrefixIsFixedWhenAJobIsCreated(t *testing.T) {
	existing := func(prefix string) *registry.Record {
		return registry.NewRecord("ab12", 0, &registry.Version{Version: wire.Version{Number: 1, Job: functions.Job{KafkaPrefix: prefix}}}, nil)
	}
	for name, test := range map[string]struct {
		current     *registry.Record
		given, want string
		refused     bool
	}{
		"a new job takes the server's":      {want: "server."},
		"a new job may set its own":         {given: "own.", want: "own."},
		"a job without one keeps its names": {current: existing("")},
		"a job keeps an earlier one":        {current: existing("old."), want: "old."},
		"a job may repeat its prefix":       {current: existing("old."), given: "old.", want: "old."},
		"a job cannot get another":          {current: existing(""), given: "new.", refused: true},
	} {
		job := &functions.Job{Name: "job", KafkaPrefix: test.given, Modules: []functions.Module{{DeadLetter: "job-dead-letters"}}}
		got, err := withKafkaPrefix(job, test.current, "server.")
		if test.refused != status.Is(err, "job-incompatible") {
			t.Errorf("%s: error %v", name, err)
		}
		if err == nil && (got.KafkaPrefix != test.want || got.Modules[0].DeadLetter != test.want+"job-dead-letters") {
			t.Errorf("%s: got %+v", name, got)
		}
		if job.KafkaPrefix != test.given || job.Modules[0].DeadLetter != "job-dead-letters" {
			t.Errorf("%s: the caller's job changed: %+v", name, job)
		}
	}
}
