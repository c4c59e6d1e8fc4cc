package functions_test

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
)

func TestSecretsMustBeReadableReferences(t *testing.T) {
	for entry, want := range map[string]string{
		`k: "${env:WEIR_SECRET_A_READABLE}"`:     "",
		`k: "${file:shop/a.readable}"`:           "",
		`k: "${env:WEIR_SECRET_KAFKA}"`:          "the suffix",
		`k: "${file:kafka}${file:a.readable}"`:   "the suffix",
		`k: "${file:a.readable/../kafka}"`:       "the suffix",
		`k: hunter2`:                             "the suffix",
		`plain: "${env:WEIR_SECRET_A_READABLE}"`: "both config and secrets",
	} {
		text := "kind: weir.v1/job\nspec: {name: j, config: {plain: x}, secrets: {" + entry + "}}\n---\nkind: weir.v1/module\nspec: {file: m.wasm}\n"
		_, err := functions.ParseJob([]byte(text), "module.yaml", nil)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", entry, err, want)
		}
	}
}

func TestASecretMustBeText(t *testing.T) {
	job := functions.Job{Secrets: map[string]string{"key": "${file:key.readable}"}}
	for value, valid := range map[string]bool{"é": true, "": false, "\xff\xfe": false} {
		if _, err := job.ResolveConfig(func(string) (string, error) { return value, nil }); (err == nil) != valid {
			t.Errorf("%q: %v", value, err)
		}
	}
}
