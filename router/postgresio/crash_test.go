//go:build postgres

package postgresio_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// The table refuses every 500th row of a key, so dead letters go through the same faults.
func TestEveryRowOnceAcrossKills(t *testing.T) {
	path, err := binary.Find()
	must(t, err)
	dir := t.TempDir()
	must(t, guest.Build(t.Context(), filepath.Join(dir, "shop.wasm"), "./testdata/shop"))
	weir, err := binary.Start(t.Context(), binary.Config{Path: path, Data: t.TempDir(), Env: []string{"WEIR_SECRET_PG=" + password}})
	must(t, err)
	defer weir.Kill()
	eachRoute(t, func(t *testing.T, url string) {
		s := newSchema(t, "CREATE TABLE t (k text, n int CONSTRAINT c CHECK (n % 500 <> 1))")
		s.url = url
		// A kill at a random time seldom falls between a commit and the manifest that records it.
		killed := make(chan error, 1)
		killAfterCommit := s.interrupt("COMMIT\x00", func(database net.Conn, data []byte) {
			database.Write(data)
			database.Read(data)
			killed <- weir.Kill()
		})
		run := func(args ...string) error { _, err := weir.Command(t.Context(), dir, args...); return err }
		must(t, os.WriteFile(filepath.Join(dir, "module.yaml"), []byte(moduleYAML+s.document("out", "t", "")), 0o600))
		must(t, weir.Deploy(t.Context(), dir, "shop"))
		keys := []string{"a", "b", "c", "d"}
		stop := load(t, weir, keys)
		for _, fault := range []func(){
			func() { killAfterCommit(); must(t, <-killed); must(t, weir.Restart(t.Context())) },
			func() { must(t, server.Kill()); must(t, server.Restart(t.Context())) },
			func() { must(t, run("scale", "shop", "--parallelism", "3")) },
			func() { s.query("ALTER TABLE t ADD extra int DEFAULT 1") },
			func() { must(t, run("scale", "shop", "--parallelism", "1")) },
			func() { must(t, weir.Kill()); must(t, weir.Restart(t.Context())) },
			stop,
		} {
			s.awaitTrue("SELECT count(*) > 1500 + " + s.query("SELECT count(*) FROM t")[0] + " FROM t")
			fault()
		}
		var want []string
		var rows, letters uint64
		for _, key := range keys {
			var n uint64
			reply, err := weir.Invoke(t.Context(), "shop/order", key, []byte("0"))
			must(t, err)
			_, err = fmt.Sscan(string(reply), &n)
			must(t, err)
			want, rows, letters = append(want, fmt.Sprintf("%s|%[2]d|%[2]d|%[2]d", key, n)), rows+n, letters+(n+499)/500
		}
		must(t, weir.WaitJob(t.Context(), "shop", func(v *jobmanager.JobView) bool { return v.DeadLetters == letters }))
		s.query("ALTER TABLE t DROP CONSTRAINT c")
		must(t, run("dlq", "redrive", "shop", "--all"))
		must(t, run("stop", "shop"))
		s.awaitTrue(fmt.Sprintf("SELECT count(*) >= %d FROM t", rows))
		s.want("SELECT k, count(*), count(DISTINCT n), max(n) FROM t GROUP BY k ORDER BY k", want...)
		s.want("TABLE weir_refusals")
		must(t, run("delete", "shop"))
	})
}

// load sends requests until stop is called. Each either commits or fails as a whole.
func load(t *testing.T, weir *binary.Server, keys []string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	for _, key := range keys {
		clients.Go(func() {
			for ctx.Err() == nil {
				if _, err := weir.Invoke(t.Context(), "shop/order", key, []byte("0")); err != nil {
					<-time.After(pollInterval)
				}
			}
		})
	}
	return func() { cancel(); clients.Wait() }
}
