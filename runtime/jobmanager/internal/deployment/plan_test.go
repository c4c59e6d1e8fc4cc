package deployment

import (
	"context"
	"errors"
	"log/slog"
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

func TestEarlierVersionsReachOnlyAdmittedClusters(t *testing.T) {
	job := func(address string) functions.Job {
		return functions.Job{Namespace: "ads", Ingresses: []functions.Ingress{
			{ID: address, Cluster: functions.Cluster{Address: address}, Topics: []functions.IngressTopic{{Topic: "t"}}},
		}}
	}
	for earlier, want := range map[string]bool{"allowed": true, "denied": false} {
		contacted := map[string]bool{}
		d := &Deployer{
			Log: slog.New(slog.DiscardHandler),
			Policy: func(next, _ *functions.Job) error {
				if next.Namespace == "ads" && next.Ingresses[0].Cluster.Address == "denied" {
					return errors.New("denied")
				}
				return nil
			},
			ClusterID: func(_ context.Context, c functions.Cluster) (string, error) {
				contacted[c.Address] = true
				return c.Address, nil
			},
		}
		d.planOffsets(t.Context(), nil, &registry.Origin{Versions: []functions.Job{job(earlier)}}, new(job("new")), false)
		if contacted[earlier] != want {
			t.Errorf("cluster %s: contacted = %t", earlier, !want)
		}
	}
}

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
	denied := Deployer{Policy: func(_, _ *functions.Job) error { return errors.New("denied") }}
	for i, c := range []struct {
		d       Deployer
		topic   string
		current *registry.Record
		want    bool
	}{
		{Deployer{}, topic, nil, false},
		{Deployer{NoBroker: true}, topic, nil, true},
		{denied, topic, nil, true},
		{denied, "named", nil, false},
		{denied, topic, running(false), false},
		{Deployer{}, topic, running(true), true},
	} {
		if got := c.d.storesLetters(job(c.topic, false), c.current); got != c.want {
			t.Errorf("case %d: got %v", i, got)
		}
	}
}
