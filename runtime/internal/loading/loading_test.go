package loading

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestChangedSettingsLoadAgain(t *testing.T) {
	job := func(values map[string]string) *functions.Job {
		return &functions.Job{Ingresses: []functions.Ingress{{ID: "in", Settings: &functions.ConnectorSettings{Values: values}}}}
	}
	first := job(map[string]string{"tables": `["t"]`})
	loads := checkpoint.Loads{{Ingress: "in", Topics: Topics(&first.Ingresses[0]), Stage: checkpoint.LoadDone}}
	if len(Resume(loads, first)) != 1 {
		t.Error("an unchanged ingress loads again")
	}
	for _, values := range []map[string]string{{"tables": `["t","u"]`}, {"tables": `["t"]`, "snapshot": "2"}} {
		if len(Resume(loads, job(values))) != 0 {
			t.Errorf("%v counts as loaded", values)
		}
	}
}
