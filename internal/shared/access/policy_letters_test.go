package access

import (
	"testing"

	"github.com/weir-run/weir/functions"
)

func TestOnlyAJobWithKafkaNeedsItsDeadLetterTopic(t *testing.T) {
	policy := Policy{WriteTopic: {"red-*"}, Host: {"*:*"}}
	cluster := functions.Cluster{Address: functions.EmbeddedCluster}
	redis := []functions.Ingress{{Cluster: cluster, Redis: &functions.RedisSource{Address: "localhost:1"}, Invalid: functions.Invalid{DeadLetter: "dead"}}}
	for i, c := range []struct {
		job     functions.Job
		allowed bool
	}{
		{functions.Job{}, true},
		{functions.Job{Ingresses: redis, StoreDeadLetters: true}, true},
		{functions.Job{Ingresses: redis}, false},
		{functions.Job{Egresses: []functions.Egress{{Cluster: cluster, Topic: "red-out"}}, StoreDeadLetters: true}, false},
	} {
		c.job.Modules = []functions.Module{{DeadLetter: "dead"}}
		if err := policy.CheckJob(&c.job, Environment{}); (err == nil) != c.allowed {
			t.Errorf("job %d: %v", i, err)
		}
	}
}
