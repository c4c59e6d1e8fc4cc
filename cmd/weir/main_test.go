package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/shared/sqlquery"
	"github.com/weir-run/weir/internal/testenv/guest/guesttest"
)

// TestMain runs the tests, or, in a process that they or a JobManager of theirs have started, a role of a cluster.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && slices.Contains([]string{"server", "deploy", "test-inputs", sqlquery.EngineCommand, config.RoleTaskManager, config.RoleJobManager, config.RoleResourceManager}, os.Args[1]) {
		main()
	}
	guesttest.MainOfServers(m)
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// small are modules without a runtime, which take the compiler no time.
func small(t *testing.T, name string) []byte {
	return readFile(t, filepath.Join("..", "..", "functions", "wasm", "testdata", "guests", name+".wasm"))
}

// patience is how long a module may take: a minute under the race detector, and more on a busy machine.
const patience = 10 * time.Minute
