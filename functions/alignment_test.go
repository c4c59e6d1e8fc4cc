package functions_test

import (
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
)

func parseModes(job, egress string) (*functions.Job, error) {
	return functions.ParseJob([]byte("kind: weir.v1/job\nspec: {name: j, "+job+"}\n---\nkind: weir.v1/module\nspec: {file: a.wasm}\n"+
		"---\nkind: io.statefun.kafka.v1/egress\nspec: {id: a/out, address: 'localhost:9092', "+egress+"}\n"), "module.yaml", nil)
}

func TestAlignmentSettings(t *testing.T) {
	for spec, want := range map[string]time.Duration{
		"": 0, "aligned: true": 5 * time.Second, "alignedTimeout: 2s": 2 * time.Second, "alignedTimeout: 0s": 0,
		"aligned: true, alignedTimeout: 1s": time.Second, "aligned: false, alignedTimeout: 1s": 0,
	} {
		job, err := parseModes("checkpoints: {"+spec+"}", "")
		if err != nil {
			t.Fatalf("%s: %v", spec, err)
		}
		same(t, job.Checkpoints.AlignedTimeout, want)
	}
	for _, spec := range []string{"aligned: true, alignedTimeout: 0s", "alignedTimeout: 6m", "alignedTimeout: -1s", "aligned: often"} {
		if _, err := parseModes("checkpoints: {"+spec+"}", ""); err == nil || !strings.Contains(err.Error(), "module.yaml:2:") {
			t.Errorf("%s: got %v, want an error on line 2", spec, err)
		}
	}
}

func TestAtMostOnceSettings(t *testing.T) {
	for spec, want := range map[[2]string]functions.Delivery{
		{"delivery: at-most-once", ""}:                               functions.AtMostOnce,
		{"", "delivery: at-most-once"}:                               functions.AtMostOnce,
		{"", "deliverySemantic: {type: at-most-once}"}:               functions.AtMostOnce,
		{"delivery: at-most-once", "deliverySemantic: {type: none}"}: functions.AtLeastOnce,
	} {
		job, err := parseModes(spec[0], spec[1])
		if err != nil {
			t.Fatalf("%s: %v", spec, err)
		}
		same(t, job.Egresses[0].Delivery, want)
	}
	if _, err := parseModes("", "delivery: at-most-once, deliverySemantic: {type: none}"); err == nil {
		t.Error("contradictory guarantees were accepted")
	}
}
