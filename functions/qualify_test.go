package functions

import (
	"strings"
	"testing"
)

func TestQualifiedJobsShareNoKafkaName(t *testing.T) {
	long, seen := strings.Repeat("x", maxJobNameBytes-1), map[string]bool{}
	for _, c := range [][2]string{{"red", "orders"}, {"a-b", "c"}, {"a", "b-c"}, {"a", long + "1"}, {"a", long + "2"}} {
		j := Job{Namespace: c[0], Name: c[1], Modules: []Module{{}}, Ingresses: []Ingress{{}, {Group: "chosen"}}}
		j.fillNames()
		for range 2 { // as when a deployed version is sent again
			j.Qualify()
			j.ApplyKafkaPrefix("weir.")
		}
		group, topic := j.Ingresses[0].Group, j.Modules[0].DeadLetter
		if seen[group] || len(group) > len("weir.")+maxJobNameBytes || j.Ingresses[1].Group != "chosen" ||
			topic != group+deadLetterSuffix || j.Ingresses[0].Invalid.DeadLetter != topic {
			t.Errorf("%s has topic %s and ingresses %+v", j.Name, topic, j.Ingresses)
		}
		seen[group] = true
	}
	if !seen["weir.red-orders-13c425ae"] {
		t.Errorf("deployed jobs would change their groups: %v", seen)
	}
}
