package jobmanager

import (
	"errors"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

func TestAFileJobStoresLettersOnlyIfItCannotUseItsTopic(t *testing.T) {
	job := func(topic string, stores bool) *functions.Job {
		return &functions.Job{Name: "job", StoreDeadLetters: stores, Ingresses: []functions.Ingress{{
			File: &functions.FileSource{}, Cluster: functions.Cluster{Address: functions.EmbeddedCluster}, Invalid: functions.Invalid{DeadLetter: topic},
		}}}
	}
	const topic = "job-dead-letters"
	running := func(stores bool) *registry.Record {
		return registry.NewRecord("uid", 0, &registry.Version{Version: wire.Version{Number: 1, Job: *job(topic, stores)}}, nil)
	}
	denied := deployer{policy: func(_, _ *functions.Job) error { return errors.New("denied") }}
	for i, c := range []struct {
		d       deployer
		topic   string
		current *registry.Record
		want    bool
	}{
		{deployer{}, topic, nil, false},
		{deployer{noBroker: true}, topic, nil, true},
		{denied, topic, nil, true},
		{denied, "named", nil, false},
		{denied, topic, running(false), false},
		{deployer{}, topic, running(true), true},
	} {
		if got := c.d.storesLetters(job(c.topic, false), c.current); got != c.want {
			t.Errorf("case %d: got %v", i, got)
		}
	}
}
