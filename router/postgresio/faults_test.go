//go:build postgres

package postgresio_test

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// interrupt routes the schema's connections through a proxy. The first time that a client sends
// marker after arm was called, the proxy calls fault instead of forwarding, and disconnects.
func (s *schema) interrupt(marker string, fault func(database net.Conn, data []byte)) (arm func()) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(s.t, err)
	s.t.Cleanup(func() { listener.Close() })
	target := strings.TrimSuffix(strings.TrimPrefix(s.url, "postgres://postgres@"), "/postgres")
	s.url = "postgres://postgres@" + listener.Addr().String() + "/postgres?sslmode=disable"
	var armed atomic.Bool
	serve := func(client net.Conn) {
		defer client.Close()
		database, err := net.Dial("tcp", target)
		if err != nil {
			return
		}
		defer database.Close()
		copied := make(chan struct{})
		go func() {
			defer close(copied)
			if _, err := io.Copy(client, database); !errors.Is(err, os.ErrDeadlineExceeded) {
				client.Close() // the database has disconnected
			}
		}()
		for buffer := make([]byte, 1<<16); ; {
			n, err := client.Read(buffer)
			if err != nil {
				return
			}
			if bytes.Contains(buffer[:n], []byte(marker)) && armed.Swap(false) {
				database.SetReadDeadline(time.Now())
				<-copied
				database.SetReadDeadline(time.Time{})
				fault(database, buffer[:n])
				return
			}
			database.Write(buffer[:n])
		}
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go serve(client)
		}
	}()
	return func() { armed.Store(true) }
}

func TestLostCommitResponse(t *testing.T) {
	s, committed := newSchema(t, "CREATE TABLE t (n int)"), make(chan struct{})
	arm := s.interrupt("COMMIT\x00", func(database net.Conn, data []byte) {
		database.Write(data)
		database.Read(data)
		close(committed)
	})
	k := s.sink("")
	arm()
	must(t, <-k.start(`{"n":1}`, `{"n":"x"}`))
	<-committed
	k.want("TABLE t", "1")
	k.want("SELECT id FROM weir_refusals", k.refusals[0].ID)
	k.wantRefusals("column n")
}

func TestWriterThatFreezesInAMessageIsFenced(t *testing.T) {
	eachRoute(t, func(t *testing.T, url string) {
		t.Parallel()
		s, frozen, thaw := newSchema(t, "CREATE TABLE t (v text)"), make(chan struct{}), make(chan struct{})
		s.url = url
		arm := s.interrupt("row-0", func(database net.Conn, data []byte) {
			database.Write(data[:len(data)/2])
			close(frozen)
			<-thaw
		})
		old, rows := s.open("lane", s.document("out", "t", "")).recovered(), numbered(`{"v":"row-%d"}`, 500)
		arm()
		done := old.start(rows...)
		<-frozen
		must(t, <-s.open("lane", s.document("out", "t", "")).recovered().start(rows...))
		close(thaw)
		wantError(t, <-done, "another attempt has taken over")
		s.want("SELECT count(*), count(DISTINCT v) FROM t", "500|500")
	})
}

func TestCommitSurvivesACrashWithAsynchronousDefault(t *testing.T) {
	k := newSchema(t, "CREATE TABLE t (n int)").sink("")
	k.publish(`{"n":1}`)
	k.publish(`{"n":2}`)
	must(t, server.Kill())
	done := k.start(`{"n":3}`)
	k.awaitDelay("connection refused")
	must(t, server.Restart(t.Context()))
	must(t, <-done)
	k.want("TABLE t ORDER BY n", "1", "2", "3")
}

func (k *sink) awaitDelay(cause string) {
	k.t.Helper()
	await(k.t, cause, func() bool { return strings.Contains(k.delay(), cause) })
}

func TestTableChangesWhileRunning(t *testing.T) {
	k := newSchema(t, "CREATE TABLE t (a numeric, b int); GRANT ALL ON t TO ME; GRANT ALL ON SCHEMA ME TO ME").asRole().sink("")
	k.query("ALTER TABLE t ADD c int, ALTER a TYPE numeric(2,1)")
	k.publish(`{"c":1}`, `{"a":1.25}`)
	k.query("ALTER TABLE t DROP b")
	must(t, <-k.start(`{"b":1}`))
	k.wantRefusals("rounded", `no column "b"`)
	disconnect := "; SELECT pg_terminate_backend(pid, 9000) FROM pg_stat_activity WHERE usename = current_schema"
	for _, c := range [][3]string{
		{"ALTER TABLE t RENAME TO u", "does not exist", "ALTER TABLE u RENAME TO t"},
		{"REVOKE INSERT ON t FROM ME", "INSERT privilege", "GRANT INSERT ON t TO ME"},
		{"ALTER ROLE ME CONNECTION LIMIT 0" + disconnect, "too many connections", "ALTER ROLE ME CONNECTION LIMIT 1"},
		{"ALTER ROLE ME SET default_transaction_read_only = on" + disconnect, "read-only", "ALTER ROLE ME RESET ALL"},
	} {
		k.query(c[0])
		done := k.start(`{"c":1}`)
		k.awaitDelay(c[1])
		k.query(c[2])
		must(t, <-done)
	}
	k.want("SELECT sum(c) FROM t", "5")
	k.wantRefusals()
}

func TestRowDoesNotWaitForATableOutsideTheJob(t *testing.T) {
	k := newSchema(t, "CREATE TABLE parent (k int PRIMARY KEY); CREATE TABLE t (k int REFERENCES parent)").sink("foreignKeyWait: 1h")
	k.publish(`{"k":2}`)
	k.wantRefusals("column k")
}

func TestLanesRecoverFromADeadlock(t *testing.T) {
	// The trigger holds each lane after its first row until the other has written one too.
	s := newSchema(t, `CREATE TABLE t (k int PRIMARY KEY); CREATE SEQUENCE seen;
		CREATE FUNCTION f() RETURNS trigger SET search_path FROM CURRENT LANGUAGE plpgsql AS $$ BEGIN
			IF new.k = 0 THEN
				PERFORM nextval('seen');
				WHILE (SELECT last_value FROM seen) < 2 LOOP PERFORM pg_sleep(0.01); END LOOP;
				RETURN NULL;
			END IF;
			RETURN new;
		END $$; CREATE TRIGGER f BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION f()`)
	a, b := s.sink(""), s.sink("")
	first, second := a.start(`1 => {}`, `0 => {}`, `2 => {}`), b.start(`2 => {}`, `0 => {}`, `1 => {}`)
	must(t, <-first)
	must(t, <-second)
	s.want("TABLE t ORDER BY k; SELECT last_value FROM seen", "1", "2", "3")
	a.refusals = slices.Concat(a.refusals, b.refusals)
	a.wantRefusals()
}

// A later checkpoint may write the parent again, and its children may already be in their table.
func TestCascadeToAnotherTransactionNeedsTheSetting(t *testing.T) {
	s := newSchema(t, `CREATE TABLE t (k int PRIMARY KEY); CREATE TABLE child (k int REFERENCES t ON DELETE CASCADE);
		INSERT INTO t VALUES (1); INSERT INTO child VALUES (1)`)
	parent := s.open("parent", s.document("out", "t", "")+s.document("child", "child", "delivery: at-least-once")).recovered()
	parent.publish("1 => ")
	parent.wantRefusals("cascadeDeletes")
	s.want("TABLE child", "1")
}
