// Memory is measured only on Linux, and that of the race detector would count.

//go:build linux && !race

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/runtime/jobmanager"
)

const hoardSource = `import * as weir from "@weir/sdk";

const profile = weir.value("profile", weir.bytes);
const filler = new Uint8Array(32768);

weir.handle("app/user", { input: weir.string }, (ctx) => profile.set(ctx, filler));
`

const hoardDocument = `kind: weir.v1/job
spec: {name: hoard, state: {backend: %s}}
---
kind: weir.v1/module
spec: {file: app.wasm}
---
kind: weir.v1/file
spec: {id: users, path: data/input/users.txt, format: text, key: value, targets: [app/user]}
`

func TestAServerStaysWithinItsMemoryLimit(t *testing.T) {
	t.Parallel()
	const limit, keys = 256 << 20, 9000 // their values alone exceed the limit
	dir := t.TempDir()
	var users strings.Builder
	for i := range keys {
		fmt.Fprintln(&users, "user"+strconv.Itoa(i))
	}
	if err := os.MkdirAll(filepath.Join(dir, "data", "input"), 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, dir, "data/input/users.txt", users.String())
	write(t, dir, "main.ts", hoardSource)
	s, err := binary.Start(t.Context(), binary.Config{Path: os.Args[0], Data: filepath.Join(dir, "data"), Env: []string{"WEIR_MEMORY_LIMIT=256MiB"}, Log: t.Output()})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Kill()
	run := func(backend string) error {
		write(t, dir, "module.yaml", fmt.Sprintf(hoardDocument, backend))
		succeeds(t, dir, "deploy", "--server="+s.URL)
		return s.WaitJob(t.Context(), "hoard", func(v *jobmanager.JobView) bool { return v.State == jobmanager.Finished })
	}
	if err := run("memory"); err == nil || !strings.Contains(err.Error(), "not enough memory") || !strings.Contains(err.Error(), "backend: disk") {
		t.Fatalf("on the memory backend: %v", err)
	}
	if err := run("disk"); err != nil {
		t.Fatalf("on the disk backend: %v", err)
	}
	if out, _ := outcome(t, dir, "state", "count", "hoard", "--server="+s.URL); !strings.Contains(strings.Join(strings.Fields(out), ""), fmt.Sprint("app/user", keys)) {
		t.Errorf("want %d keys, got %s", keys, out)
	}
	status := readFile(t, fmt.Sprintf("/proc/%d/status", s.PID()))
	bytes := func(field string) int {
		kibibytes, _ := strconv.Atoi(string(regexp.MustCompile(field + `:\s+(\d+)`).FindSubmatch(status)[1]))
		return kibibytes << 10
	}
	if peak := bytes("VmHWM") - bytes("RssFile"); peak > limit {
		t.Errorf("the server used %d MiB", peak>>20)
	}
}
