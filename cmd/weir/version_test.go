package main

import (
	"os"
	"regexp"
	"testing"
)

func TestEveryFileNamesTheSameRelease(t *testing.T) {
	for path, prefix := range map[string]string{
		"CHANGELOG.md":                "## ",
		"Dockerfile":                  "VERSION=",
		"deploy/helm/weir/Chart.yaml": "appVersion: ",
		"docs/reference/install.md":   "weir_",
	} {
		text, err := os.ReadFile("../../" + path)
		if err != nil {
			t.Fatal(err)
		}
		got := string(regexp.MustCompile(prefix + `\d+\.\d+\.\d+`).Find(text))
		if want := prefix + sourceVersion; got != want {
			t.Errorf("%s has %q, want %q", path, got, want)
		}
	}
}
