package plan

import (
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/sdk/abi"
)

func link(t *testing.T, job functions.Job) *Plan {
	t.Helper()
	p, err := Link(t.Context(), "uid", &wire.Version{Job: job}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestOnlyAnEgressWithoutTopicsWritesToUndeclaredOnes(t *testing.T) {
	job := functions.Job{
		Egresses:  []functions.Egress{{ID: "any", AnyTopic: true}, {ID: "fixed", Topics: []string{"out"}}},
		Ingresses: make([]functions.Ingress, 1),
	}
	job.Ingresses[0].Invalid.DeadLetter = "letters"
	p := link(t, job)
	for _, c := range []struct {
		egress, topic string
		allowed       bool
	}{{"any", "other", true}, {"any", "letters", false}, {"fixed", "out", true}, {"fixed", "other", false}} {
		if err := p.Egresses[c.egress].CheckTopic([]byte(c.topic)); (err == nil) != c.allowed {
			t.Errorf("egress %s, topic %s: %v", c.egress, c.topic, err)
		}
	}
}

func TestLaneIDsStartWithTheKafkaPrefix(t *testing.T) {
	for _, prefix := range []string{"", "team."} {
		c := link(t, functions.Job{KafkaPrefix: prefix, Egresses: make([]functions.Egress, 1)}).Clusters[0]
		if got, want := c.LaneID(3), prefix+"weir-uid-"+c.Key+"-3"; got != want {
			t.Errorf("LaneID = %q, want %q", got, want)
		}
	}
}

func TestABackoffOfZeroRetriesAtOnceInEdition3(t *testing.T) {
	for edition, want := range map[abi.Edition]time.Duration{abi.Edition2: time.Minute, abi.Edition3: time.Millisecond} {
		module := functions.Module{Retry: functions.Retry{Attempts: 3, MaxBackoff: time.Minute}}
		module.Description = &functions.Description{Features: []string{edition.Feature()}}
		if got := retryOf(&module, functions.TypeName{}); got.Backoff != want || got.MaxBackoff != want {
			t.Errorf("edition %d: got %+v, want delays of %v", edition, got, want)
		}
	}
}
