package main

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/command/apiclient"
)

func TestGoEventTimeConformance(t *testing.T) { testEventTimeConformance(t, "go", "main.go") }

func TestGoHarnessEventTimeConformance(t *testing.T) {
	if out, err := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "./testdata/eventtime", "./testdata/ordered").CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

func TestTypeScriptEventTimeConformance(t *testing.T) {
	testEventTimeConformance(t, "typescript", "main.ts")
}

func TestGoOrderedConformance(t *testing.T) { testOrderedConformance(t, "go", "main.go") }

func TestTypeScriptOrderedConformance(t *testing.T) {
	testOrderedConformance(t, "typescript", "main.ts")
}

const eventTimeModuleYAML = `kind: weir.v1/job
spec: {name: app, parallelism: 2, config: {prefix: k}}
---
kind: weir.v1/module
spec: {file: app.wasm}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: in
  address: embedded
  startupPosition: {type: earliest}
  watermark: {strategy: punctuated}
  topics:
    - {topic: in, create: 1, ROUTE}
---
kind: io.statefun.kafka.v1/egress
spec: {id: out, address: embedded, topic: out, create: 1}
`

func testEventTimeConformance(t *testing.T, language, source string) {
	a := playScript(t, "eventtime", language, source, "steps: [test/lower, test/split, test/filter, test/parse], targets: [test/sum]")
	wantParts(t, a.weir(t, "jobs", "app"), "1970-01-01T00:00:00.099Z, waiting for in[0]", "1 late")
	wantParts(t, a.weir(t, "dlq", "list", "app"), "step test/parse")
}

func testOrderedConformance(t *testing.T, language, source string) {
	a := playScript(t, "ordered", language, source, "steps: [test/split, test/parse], targets: [test/item]")
	wantParts(t, a.weir(t, "dlq", "list", "app"), "late message")
}

// playScript is like testConformance for the guests in a folder of testdata. Each line of their
// script is a record and the output that it causes. The SDKs' harnesses run it too.
func playScript(t *testing.T, folder, language, source, route string) *app {
	file := func(name string) string { return string(readFile(t, filepath.Join("testdata", folder, name))) }
	a := newApp(t, language)
	write(t, a.dir, source, file(filepath.Base(source)))
	write(t, a.dir, "module.yaml", strings.Replace(eventTimeModuleYAML, "ROUTE", route, 1))
	a.startDev(t)
	created := func() (bool, error) { return strings.Contains(a.weir(t, "topics"), "\nin "), nil }
	if err := apiclient.Poll(t.Context(), patience, apiclient.PollInterval, created); err != nil {
		t.Fatalf("the ingress did not create its topic: %v", err)
	}
	for line := range strings.Lines(file("script.txt")) {
		parts := strings.Split(strings.TrimSpace(line), " | ")
		a.weir(t, "produce", "in", "unused", parts[0])
		for _, want := range parts[1:] {
			a.emitted(t, "k  "+want)
		}
	}
	return a
}
