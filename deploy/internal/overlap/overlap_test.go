package overlap

import (
	"testing"

	"github.com/weir-run/weir/functions"
)

func TestFind(t *testing.T) {
	job := func() *functions.Job {
		cluster := functions.Cluster{Address: "a:1, b:1"}
		return &functions.Job{
			Ingresses: []functions.Ingress{{Cluster: cluster, Topics: []functions.IngressTopic{{Topic: "in", Targets: []functions.TypeName{{Name: "f"}}}}}},
			Egresses:  []functions.Egress{{Cluster: cluster, Topics: []string{"out"}}},
		}
	}
	for name, c := range map[string]struct {
		change           func(*functions.Job, *functions.IngressTopic)
		found, identical bool
	}{
		"one broker": {func(j *functions.Job, _ *functions.IngressTopic) { j.Ingresses[0].Cluster.Address = "b:1" }, true, true},
		"pattern":    {func(_ *functions.Job, t *functions.IngressTopic) { t.Topic, t.Pattern = "", "i." }, true, true},
		"any topic": {func(j *functions.Job, _ *functions.IngressTopic) {
			j.Egresses[0].Topics, j.Egresses[0].AnyTopic = nil, true
		}, true, true},
		"other filter":   {func(_ *functions.Job, t *functions.IngressTopic) { t.Filter = "value.red" }, true, false},
		"other function": {func(_ *functions.Job, t *functions.IngressTopic) { t.Targets[0].Name = "g" }, true, false},
		"other input":    {func(_ *functions.Job, t *functions.IngressTopic) { t.Topic = "in2" }, false, false},
		"other cluster":  {func(j *functions.Job, _ *functions.IngressTopic) { j.Egresses[0].Cluster.Address = "c:1" }, false, false},
	} {
		next := job()
		c.change(next, &next.Ingresses[0].Topics[0])
		if shared, found := Find(next, job()); found != c.found || shared.Identical != c.identical {
			t.Errorf("%s: got %+v, %t", name, shared, found)
		}
	}
}
