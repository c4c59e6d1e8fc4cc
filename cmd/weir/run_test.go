package main

import (
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/weir-run/weir/cmd/weir/internal/server"
)

func TestRunPrintsTheOutputAndExitsWithTheJobStatus(t *testing.T) {
	const document = `kind: weir.v1/module
spec: {file: count.wasm, retry: {attempts: 1}}
---
kind: io.statefun.kafka.v1/egress
spec: {id: out, address: embedded, topic: out}
`
	const input = "---\nkind: weir.v1/file\nspec: {id: in, path: in.txt, format: text, targets: [bench/count], "
	dir := t.TempDir()
	write(t, dir, "count.wasm", string(readFile(t, filepath.Join("..", "..", "tools", "internal", "bench", "guest", "c", "count.wasm"))))
	write(t, dir, "in.txt", "12345678........\nshort\n12345678........\n") // the guest replaces the dots with a count
	const counts = "12345678\x00\x00\x00\x00\x00\x00\x00\x01\n12345678\x00\x00\x00\x00\x00\x00\x00\x02\n"
	for _, test := range []struct {
		ingress, args, stdout, stderr string
		code                          int
	}{
		{input + "key: value}", "run", counts, "3 in, 2 out, 1 dead letter", 0},
		{input + "key: value}", "run", counts, "dead letters are discarded", 0},
		{input + "key: value}", "run --data kept", counts, "less than 16 bytes", 0},
		{input + "key: value}", "run --data kept", counts, "0 in", 0},
		{input + `key: '""', invalid: {noKey: fail}}`, "run", "", "policy for such records is fail", 1},
		{"", "run", "", "not bounded", 1},
	} {
		write(t, dir, "module.yaml", document+test.ingress)
		var stdout strings.Builder
		var stderr sharedOutput
		s := shellIn(dir, server.Assemble)
		s.out, s.err = &stdout, &stderr
		if code := s.run(t.Context(), strings.Fields(test.args)); code != test.code || stdout.String() != test.stdout || !strings.Contains(stderr.String(), test.stderr) {
			t.Errorf("%s: exit %d, stdout %q, stderr %q; want %q", test.args, code, &stdout, &stderr, test.stderr)
		}
	}
}

// sharedOutput collects the writes of a command and of its server's logger.
type sharedOutput struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *sharedOutput) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *sharedOutput) String() string { return o.text.String() }
