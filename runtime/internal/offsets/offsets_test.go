package offsets

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// parseJob reads ingresses of the form [ID=]TOPIC[,TOPIC][@CLUSTER].
func parseJob(text string) *functions.Job {
	job := &functions.Job{}
	for field := range strings.FieldsSeq(text) {
		field, address, _ := strings.Cut(field, "@")
		id, topics, named := strings.Cut(field, "=")
		in := functions.Ingress{ID: id, ExplicitID: named, Cluster: functions.Cluster{Address: address}}
		for topic := range strings.SplitSeq(cmp.Or(topics, id), ",") {
			if strings.Contains(topic, "*") {
				in.Topics = append(in.Topics, functions.IngressTopic{Pattern: topic})
			} else {
				in.Topics = append(in.Topics, functions.IngressTopic{Topic: topic})
			}
		}
		job.Ingresses = append(job.Ingresses, in)
	}
	return job
}

// Step n deploys a version, which reads its topics up to offset n. "<" marks a rollback, and "!" a
// version that takes no checkpoint. want is where the last version starts, and what it rereads.
func TestOffsetsAcrossVersions(t *testing.T) {
	for _, c := range []struct{ steps, want string }{
		{"a=x; a=x", "a/x:1 []"},
		{"a=x; x", "x/x:1 []"},
		{"x; a=x", "a/x:1 []"},
		{"a=x; x; <a=x", "a/x:2 []"},
		{"a=x,y; x y", "x/x:1 y/y:1 []"},
		{"x y; a=.*", "a/x:1 a/y:1 []"},
		{"a=.*; x; <a=.*", "a/x:2 a/y:1 []"},
		{"x; a=x b=x", "a/x:1 b/x:1 []"},
		{"x; a=x,y", "a/x:1 a/y:0 []"},
		{"a=x; y; y; a=x", "a/x:1 []"},
		{"a=x; ; <a=x", "a/x:1 []"},
		{"a=x b=x; a=x; <a=x b=x", "a/x:2 b/x:1 []"},
		{"a=x b=x; y; <a=x b=x", "a/x:1 b/x:1 []"},
		{"x; !a=x; a=x", "a/x:1 []"},
		{"a=x; !x; b=x", "b/x:1 []"},
		{"a=x@alias; x", "x/x:1 []"},
		{"a=x@other; x", "x/x:0 []"},
		{"a=x@other; x; <a=x@other", "a/x:1 []"},
		{"a=x; b=x", "b/x:0 [{b x earliest}]"},
		{"x=x; b=x", "b/x:0 [{b x earliest}]"},
		{"a=x; a=x b=x", "a/x:1 b/x:0 [{b x earliest}]"},
		{"a=x; b=x; b=x", "b/x:2 []"},
		{"a=x; b=x; a=x", "a/x:0 [{a x earliest}]"},
		{"a=x; b=x; <a=x", "a/x:2 []"},
		{"a=x; b=x; y; x", "x/x:2 []"},
		{"a=x.*; b=.*", "b/x:0 b/y:0 [{b .* earliest}]"},
		{"a=x.*; b=y.*", "b/y:0 []"},
		{"a=x,y; a=x; a=x,y", "a/x:2 a/y:0 [{a y earliest}]"},
	} {
		if got := play(strings.Split(c.steps, "; ")); got != c.want {
			t.Errorf("%s: got %s, want %s", c.steps, got, c.want)
		}
	}
}

func play(steps []string) (result string) {
	var live, retired []router.Position
	change := Change{Current: &functions.Job{}, SameCluster: func(a, b functions.Cluster) bool {
		return a.Address != "other" && b.Address != "other"
	}}
	for n, step := range steps {
		change.Next, change.Rollback = parseJob(strings.TrimLeft(step, "<!")), strings.HasPrefix(step, "<")
		carry, restarts := Plan(change)
		change.Current, change.Carry, change.History = change.Next, carry, append(change.History, change.Next)
		if strings.HasPrefix(step, "!") {
			continue
		}
		restored := carry.Restore(change.Next, live, retired)
		live, retired, result = nil, restored.Retired, ""
		for _, in := range inputs(change.Next) {
			for _, topic := range slices.DeleteFunc([]string{"x", "y"}, func(topic string) bool { return !in.matches(topic) }) {
				partition, start := router.Partition{Ingress: in.Ingress, Topic: topic}, int64(0)
				for _, p := range restored.Positions[in.Ingress] {
					if p.Partition == partition {
						start = p.Offset
					}
				}
				result += fmt.Sprintf("%s/%s:%d ", in.Ingress, topic, start)
				live = append(live, router.Position{Partition: partition, Offset: int64(n + 1)})
			}
		}
		result += fmt.Sprint(restarts)
	}
	return result
}

func TestTheStartPositionAppliesToTopicsThatANewIngressDoesNotInherit(t *testing.T) {
	live := []router.Position{{Partition: router.Partition{Ingress: "x", Topic: "x"}}}
	for next, want := range map[string]bool{"a=x": false, "a=x,y": true} {
		carry, _ := Plan(Change{Current: parseJob("x"), Next: parseJob(next)})
		if got := carry.Restore(parseJob(next), live, nil).Partial["a"]; got != want {
			t.Errorf("%s: partial is %v, want %v", next, got, want)
		}
	}
}
