package functions_test

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
)

func TestBadWatermarksAndDistributionsAreRefusedWithTheirLine(t *testing.T) {
	const start = "kind: weir.v1/module\nspec: {file: a.wasm}\n---\nkind: weir.v1/file\nspec:\n  id: in\n  path: in.txt\n  key: value\n  targets: [t/f]\n  "
	for setting, want := range map[string]string{
		"watermark: {strategy: puncuated}":                "punctuated",
		"watermark: {strategy: punctuated}":               "has no steps",
		"watermark: {strategy: none, outOfOrderness: 1s}": "does not apply",
		"watermark: {outOfOrderness: -1s}":                "-1s",
		"watermark: {idleTimeout: soon}":                  "soon",
		"watermark: {maxDrif: 1h}":                        "maxDrift",
		"watermark: {followClock: true}":                  "idleTimeout",
		"watermark: {followClock: 5s}":                    "true or false",
		"distribution: broadcast":                         "set both steps and targets",
		"steps: [split]":                                  "namespace/name",
	} {
		_, err := functions.ParseJob([]byte(start+setting), "module.yaml", nil)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "module.yaml:10") {
			t.Errorf("%s: got %v, want %q on line 10", setting, err, want)
		}
	}
}

func TestAFileIsUnorderedUnlessItHasAWatermarkSetting(t *testing.T) {
	const start = "kind: weir.v1/module\nspec: {file: a.wasm}\n---\nkind: weir.v1/file\nspec:\n  id: in\n  path: in.txt\n  key: value\n  targets: [t/f]\n  "
	for setting, want := range map[string]bool{"": true, "watermark: {outOfOrderness: 0s}": false, "watermark: {strategy: bounded}": false} {
		job, err := functions.ParseJob([]byte(start+setting), "module.yaml", nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := job.Ingresses[0].Unordered(); got != want {
			t.Errorf("%q: Unordered is %v", setting, got)
		}
	}
}
