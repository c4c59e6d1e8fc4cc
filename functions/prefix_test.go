package functions_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
)

const sharedCluster = `kind: weir.v1/job
spec: {name: orders, kafkaPrefix: team.}
---
kind: weir.v1/module
spec: {file: a.wasm}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: a, address: embedded, topics: [{topic: a, targets: [a/b]}]}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: b
  address: embedded
  topics: [{topic: b, targets: [a/b]}]
  startupPosition: {type: group-offsets}
  invalid: {deadLetter: mine}
---
kind: io.statefun.kafka.v1/egress
spec: {id: open, address: embedded}
---
kind: io.statefun.kafka.v1/egress
spec: {id: closed, address: embedded, topic: closed}
`

func TestKafkaPrefixChangesOnlyDefaultNames(t *testing.T) {
	original, err := functions.ParseJob([]byte(sharedCluster), "module.yaml", nil)
	if err != nil {
		t.Fatal(err)
	}
	job := *original
	job.ApplyKafkaPrefix(job.KafkaPrefix)
	job.ApplyKafkaPrefix(job.KafkaPrefix)
	a, b := job.Ingresses[0], job.Ingresses[1]
	got := []string{job.Modules[0].DeadLetter, a.Invalid.DeadLetter, a.Group, b.Invalid.DeadLetter, b.Group, original.Ingresses[0].Group}
	want := []string{"team.orders-dead-letters", "team.orders-dead-letters", "team.orders", "mine", "orders", "orders"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for _, job.KafkaPrefix = range []string{"__a", "a b", strings.Repeat("a", 33)} {
		if job.Validate() == nil {
			t.Errorf("prefix %q was accepted", job.KafkaPrefix)
		}
	}
}

func TestEgressWithoutTopicsMayWriteToAnyTopic(t *testing.T) {
	job, err := functions.ParseJob([]byte(sharedCluster), "module.yaml", nil)
	if err != nil {
		t.Fatal(err)
	}
	if e := job.Egresses; !e[0].AnyTopic || e[0].Topic != "open" || e[1].AnyTopic {
		t.Errorf("got %+v", e)
	}
}
