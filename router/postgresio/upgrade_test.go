//go:build postgres && postgres18

package postgresio_test

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// The release gave each egress its own transactions. It is killed with markers, a stored refusal
// and a pending outbox for an egress that now writes through the lanes of another.
func TestUpgradeWithPendingOutput(t *testing.T) {
	release := os.Getenv("RELEASED_WEIR")
	if release == "" {
		t.Fatal("needs the binary of 89cca49c; run make test-postgres-18")
	}
	current, err := binary.Find()
	must(t, err)
	s, dir := newSchema(t, "CREATE TABLE first (); CREATE TABLE t (k text, n int CONSTRAINT c CHECK (n % 50 <> 1))"), t.TempDir()
	must(t, guest.Build(t.Context(), filepath.Join(dir, "shop.wasm"), "./testdata/shop"))
	weir, err := binary.Start(t.Context(), binary.Config{Path: release, Data: t.TempDir(), Env: []string{"WEIR_SECRET_PG=" + password}})
	must(t, err)
	defer weir.Kill()
	committed := make(chan struct{})
	loseResponse := s.interrupt("COMMIT\x00", func(database net.Conn, data []byte) {
		database.Write(data)
		database.Read(data)
		close(committed)
		<-t.Context().Done()
	})
	documents := s.document("first", "first", "cascadeDeletes: true") + s.document("out", "t", "foreignKeyWait: 1s, skipReplaced: true")
	must(t, os.WriteFile(filepath.Join(dir, "module.yaml"), []byte(moduleYAML+documents), 0o600))
	must(t, weir.Deploy(t.Context(), dir, "shop"))
	order := func() { _, err := weir.Invoke(t.Context(), "shop/order", "a", []byte("0")); must(t, err) }
	run := func(args ...string) { _, err := weir.Command(t.Context(), dir, args...); must(t, err) }
	switchTo := func(path string) {
		must(t, weir.Kill())
		weir.SetPath(path)
		must(t, weir.Restart(t.Context()))
	}
	loseResponse()
	order()
	<-committed
	order()
	s.want("SELECT count(*) FROM t; SELECT count(*) FROM weir_refusals", "49", "1")

	switchTo(current)
	must(t, weir.WaitRunning(t.Context(), "shop"))
	order()
	must(t, weir.WaitJob(t.Context(), "shop", func(v *jobmanager.JobView) bool { return v.DeadLetters == 3 }))
	s.query("ALTER TABLE t DROP CONSTRAINT c")
	run("dlq", "redrive", "shop", "--all")
	run("stop", "shop")
	s.want("SELECT count(*), count(DISTINCT n) FROM t; TABLE first; TABLE weir_refusals", "150|150")

	switchTo(release) // a stopped job can go back
	run("resume", "shop")
	must(t, weir.WaitRunning(t.Context(), "shop"))
	order()
	run("stop", "shop")
	s.want("SELECT count(*), count(DISTINCT n) FROM t; TABLE first", "200|200")
}
