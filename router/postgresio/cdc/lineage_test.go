//go:build postgres

package cdc_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/internal/testenv/postgresserver"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/postgresio/cdc"
)

// pair is a schema on a primary, which may have a standby at the other of 2 addresses.
type pair struct {
	*schema
	standby *postgresserver.Server
	spare   string
}

func newPair(t *testing.T, ddl string) *pair {
	primary, err := postgresserver.Start(t.Context(), slices.Concat(serverSettings, []string{"hot_standby_feedback=on", "wal_retrieve_retry_interval=50ms", "autovacuum=off"})...)
	must(t, err)
	t.Cleanup(func() { primary.Stop() })
	free, err := loopback.Free(1)
	must(t, err)
	p := &pair{schema: newSchemaOn(t, primary, ddl), spare: free[0]}
	p.hosts = primary.Address + "," + p.spare
	p.query("RESET ROLE; SELECT pg_create_physical_replication_slot('standby', true)")
	return p
}

func (p *pair) onStandby() *schema { return &schema{t: p.t, server: p.standby, name: p.name} }

// addStandby copies the primary with its slots, as Patroni and disk snapshots do.
func (p *pair) addStandby() {
	must(p.t, p.server.Shutdown())
	_, port, _ := net.SplitHostPort(p.server.Address)
	standby, err := p.server.Copy(p.t.Context(), p.spare, func(c *postgresserver.Server) error {
		return errors.Join(c.WriteFile("standby.signal", ""), c.WriteFile("postgresql.auto.conf",
			"primary_slot_name = standby\nprimary_conninfo = 'host=127.0.0.1 user=postgres dbname=postgres port="+port+"'\n"))
	})
	must(p.t, err)
	p.t.Cleanup(func() { standby.Stop() })
	p.standby = standby
	must(p.t, p.server.Restart(p.t.Context()))
	p.awaitTrue("SELECT state = 'streaming' FROM pg_stat_replication WHERE application_name = 'walreceiver'")
}

func (p *pair) swap() {
	must(p.t, p.server.Stop())
	p.server, p.spare = p.standby, p.server.Address
}

func (p *pair) switchOver() {
	must(p.t, p.server.Shutdown())
	p.swap()
	p.query("SELECT pg_promote()")
}

// failOver promotes a standby that was shut down.
func (p *pair) failOver() {
	p.swap()
	must(p.t, p.server.Restart(p.t.Context()))
	p.query("SELECT pg_promote()")
}

// restore is failOver without a new timeline.
func (p *pair) restore() {
	p.swap()
	must(p.t, os.Remove(filepath.Join(p.server.Dir, "standby.signal")))
	must(p.t, p.server.Restart(p.t.Context()))
}

const unrelatedWAL = "SELECT pg_logical_emit_message(true, '', repeat('x', 200000));"

func TestLostHistoryIsAGapOnlyIfTheJobHasReadIt(t *testing.T) {
	t.Parallel()
	for name, replace := range map[string]func(*pair){"failover": (*pair).failOver, "restore": (*pair).restore} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPair(t, oneRow)
			r := p.read("table: t")
			r.want(firstRow)
			lose := func(history func()) {
				p.addStandby()
				must(t, p.standby.Shutdown())
				history()
				r.stop()
				replace(p)
			}
			update := func(v int) {
				r.query(fmt.Sprint("UPDATE t SET v = ", v))
				r.restart()
				r.want(fmt.Sprintf(`u 1 null {"id":1,"v":%d}`, v))
			}
			wantGap := func() {
				for _, sql := range []string{"", unrelatedWAL + unrelatedWAL, "UPDATE t SET v = 9"} {
					r.query(sql)
					r.restart()
					wantError(t, r.failure(), "has lost commits")
				}
			}
			update(1)
			lose(func() {
				end, err := strconv.ParseUint(r.query(unrelatedWAL + "SELECT pg_current_wal_insert_lsn() - '0/0'")[1], 10, 64)
				for ; err == nil && cdc.LSN(r.positions[0]) < end; _, err = r.fetch(1) {
				}
				must(t, err)
			})
			update(2) // which commits before the job's LSN

			lose(func() { update(3) })
			wantGap()
			lose(func() {
				r.query("UPDATE t SET v = 4")
				r.fields = "table: t, snapshot: 2"
				r.restart()
				r.want(`r 1 null {"id":1,"v":4}`)
			})
			wantGap()
		})
	}
}

func TestRestoreThatLosesAnAddedTablesRowsIsAGap(t *testing.T) {
	t.Parallel()
	p := newPair(t, oneRow+"CREATE TABLE more (id int PRIMARY KEY)")
	r := p.read("table: t")
	r.want(firstRow)
	p.addStandby()
	must(t, p.standby.Shutdown())
	r.query("INSERT INTO more VALUES (1)")
	r.fields = "tables: [t, more]"
	r.restart()
	r.take(1)
	r.stop()
	p.restore()
	r.query(unrelatedWAL + "UPDATE t SET v = 1")
	for range 2 {
		r.restart()
		wantError(t, r.failure(), "has lost commits")
	}
}

func TestRestoreBehindAnOlderPositionRaisesAWarning(t *testing.T) {
	t.Parallel()
	p := newPair(t, oneRow)
	r := p.read("table: t")
	r.want(firstRow)
	p.addStandby()
	must(t, p.standby.Shutdown())
	r.query("UPDATE t SET v = 1")
	r.take(1)
	r.stop()
	r.positions[0].State = router.State(regexp.MustCompile(`,"(lineage|last)":\{[^}]*\}`).ReplaceAllString(string(r.positions[0].State), ""))
	p.restore()
	r.query(unrelatedWAL + "UPDATE t SET v = 2")
	r.restart()
	r.take(1)
	r.stop()
	if log := r.log.String(); !strings.Contains(log, "cannot verify") {
		t.Error(log)
	}
}

func TestOlderPositionContinuesAndLearnsItsServer(t *testing.T) {
	t.Parallel()
	r := newSchema(t, oneRow).read("table: t")
	r.want(firstRow)
	r.query("UPDATE t SET v = 1; UPDATE t SET v = 2")
	r.query("UPDATE t SET v = 3")
	added := regexp.MustCompile(`,"(lineage|last|vocabulary)":\{[^}]*\}`) // after release 0.4.0
	for v := 1; v <= 3; v++ {
		r.stop()
		r.positions[0].State = router.State(added.ReplaceAllString(string(r.positions[0].State), ""))
		r.restart()
		r.want(fmt.Sprintf(`u 1 null {"id":1,"v":%d}`, v))
	}
	for old, c := range map[string][2]string{`"system":"`: {`"system":"9`, "database system"}, `"timeline":`: {`"timeline":9`, "former primary"}} {
		r.stop()
		own := r.positions[0].State
		r.positions[0].State = router.State(strings.Replace(string(own), old, c[0], 1))
		r.restart()
		wantError(t, r.failure(), c[1])
		r.positions[0].State = own
	}
}

func TestFrozenSenderIsReportedAndReplaced(t *testing.T) {
	t.Parallel()
	r := newPair(t, oneRow).read("table: t")
	cdc.SetSilence(r.Ingress, time.Second)
	r.want(firstRow)
	r.query("UPDATE t SET v = 1")
	r.take(1)
	sender := r.query("SELECT active_pid" + mySlots)[0]
	pid, err := strconv.Atoi(sender)
	must(t, err)
	must(t, syscall.Kill(pid, syscall.SIGSTOP))
	defer syscall.Kill(pid, syscall.SIGCONT)
	await(t, "the cause", func() bool {
		r.Poll(1)
		return strings.Contains(r.Ingress.(router.Delayer).Delay(), "PID "+sender)
	})
	must(t, syscall.Kill(pid, syscall.SIGCONT))
	r.query("UPDATE t SET v = 2")
	r.want(`u 1 null {"id":1,"v":2}`)
}

func TestCountingAsASynchronousStandbyIsReported(t *testing.T) {
	t.Parallel()
	s := newPair(t, oneRow)
	for names, want := range map[string]bool{"*": true, `ANY 1 (a,"Weir")`: true, `weir2, "a weir"`: false} {
		must(t, s.server.WriteFile("postgresql.auto.conf", "synchronous_commit = local\nsynchronous_standby_names = '"+names+"'"))
		s.query("SELECT pg_reload_conf()")
		s.awaitTrue("SELECT current_setting('synchronous_standby_names') = '" + names + "'")
		note, err := env.Check(t.Context(), s.job("", "table: t").Ingresses[0].Connector())
		must(t, err)
		r := s.read("table: t")
		r.take(1)
		r.query("UPDATE t SET v = 1")
		r.take(1)
		r.stop()
		if strings.Contains(note, "synchronous") != want || strings.Contains(r.log.String(), "synchronous-standby") != want {
			t.Errorf("%s: got %q and %q", names, note, r.log.String())
		}
	}
}

func TestTimeoutsOfTheRoleEndNoConnection(t *testing.T) {
	t.Parallel()
	s := newSchema(t, oneRow+"INSERT INTO t SELECT generate_series(2, 3000); ALTER ROLE MINE SET idle_session_timeout = '1s'")
	if s.query("SHOW server_version_num")[0] >= "17" {
		s.query("ALTER ROLE MINE SET transaction_timeout = '1s'")
	}
	s.read("table: t").want(firstRow)
	s.awaitTrue("SELECT count(*) = 2 FROM pg_stat_activity WHERE usename = 'MINE' AND state_change < now() - interval '1.5s'")
}
