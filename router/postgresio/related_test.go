//go:build postgres

package postgresio_test

import (
	"context"
	"fmt"
	"net"
	"testing"

	"github.com/weir-run/weir/internal/command/adapters"
	"github.com/weir-run/weir/router"
)

const ordersDDL = "CREATE TABLE t (k int PRIMARY KEY); CREATE TABLE lines (k int PRIMARY KEY, p int REFERENCES t %s);"

func (s *schema) orders(lane, fields string) *sink {
	return s.open(lane, s.document("out", "t", fields)+s.document("lines", "lines", fields))
}

func TestRelatedRowsInEitherOrder(t *testing.T) {
	const trigger = "CREATE TRIGGER f BEFORE UPDATE ON lines FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()"
	for _, more := range []string{"", trigger} {
		k := newSchema(t, fmt.Sprintf(ordersDDL, "")+more).orders("lane", "").recovered()
		k.publish(`1.1 lines| 1 => {"p":1}`, `1.1 out| 1 => {}`, `2.2 lines| 2 => {"p":2}`, `3.3 out| 2 => {}`)
		k.publish(`1.1 out| 1 => `, `1.1 lines| 1 => `)
		k.want("TABLE t; TABLE lines; TABLE weir_refusals", "2", "2|2")
	}
}

func TestCascadeSparesTheChildrenOfANewRow(t *testing.T) {
	k := newSchema(t, fmt.Sprintf(ordersDDL, "ON DELETE CASCADE")).orders("lane", "").recovered()
	k.publish(`1 => {}`, `0.0 lines| 1 => {"p":1}`, `1 => `, `1 => {}`, `0.0 lines| 2 => {"p":1}`)
	k.want("TABLE t; TABLE lines; TABLE weir_refusals", "1", "2|1")
}

func TestLanesWithEachOthersParents(t *testing.T) {
	for _, deferred := range []string{"", "INITIALLY DEFERRED"} {
		s := newSchema(t, fmt.Sprintf(ordersDDL, deferred))
		a, b := s.orders("a", "foreignKeyWait: 1h").recovered(), s.orders("b", "foreignKeyWait: 1h").recovered()
		done := a.start(`1.1 out| 1 => {}`, `1.2 out| 3 => {}`, `1.2 lines| 1 => {"p":2}`, `1.3 out| 4 => {}`)
		a.awaitDelay("related row")
		s.want("TABLE t", "1") // nothing of the waiting invocation, or after it
		b.publish(`2.1 out| 2 => {}`, `2.2 lines| 2 => {"p":1}`)
		must(t, <-done)
		s.want("SELECT count(*) FROM t; TABLE lines ORDER BY k; TABLE weir_refusals", "4", "1|2", "2|1")
	}
}

func TestPartOfAnOutboxIsCommittedOnce(t *testing.T) {
	records := []string{`1.1 out| {}`, `1.1 out| {"x":1}`, `2.2 lines| {"p":0}`, `2.3 out| {}`}
	for _, crash := range []bool{false, true} {
		s := newSchema(t, "CREATE TABLE t (k serial PRIMARY KEY); CREATE TABLE lines (p int REFERENCES t)")
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		arm := s.interrupt("'remaining'", func(database net.Conn, data []byte) {
			database.Write(data)
			database.Read(data)
			if crash {
				cancel()
			}
		})
		k := s.orders("lane", "foreignKeyWait: 1ms").recovered()
		arm()
		if err := k.lane.Publish(ctx, 1, outbox(records...)); crash {
			s.want("SELECT encode(value, 'escape') FROM weir_refusals WHERE owner = 'lane'", `{"2":2}`)
			must(t, s.orders("lane", "foreignKeyWait: 1ms").lane.Recover(t.Context(), true, 1, nil, []router.Pending{{Number: 1, Outbox: outbox(records...)}}))
		} else {
			must(t, err)
			k.wantRefusals(`no column "x"`, "foreign key")
		}
		s.want("SELECT count(*) FROM t; SELECT count(*) FROM weir_refusals; SELECT max(epoch) FROM weir_markers", "2", "2", "1")
	}
}

func TestRowsThatAreValidOnlyTogetherSurviveAnotherRefusal(t *testing.T) {
	k := newSchema(t, "CREATE TABLE t (k int PRIMARY KEY, p int REFERENCES t INITIALLY DEFERRED)").sink("foreignKeyWait: 0s")
	k.publish(`1.1 out| 1 => {"p":2}`, `1.1 out| 2 => {"p":1}`, `1.2 out| 3 => {"p":9}`)
	k.want("TABLE t ORDER BY k", "1|2", "2|1")
	k.wantRefusals("foreign key")
}

func TestDeferredViolationSparesTheRestOfItsInvocation(t *testing.T) {
	k := newSchema(t, fmt.Sprintf(ordersDDL, "INITIALLY DEFERRED")+"ALTER TABLE t ADD v int").orders("lane", "foreignKeyWait: 0s").recovered()
	k.publish(`1 => {"v":1}`, `2 => {}`, `0.0 lines| 1 => {"p":1}`)
	k.publish(`1 => `, `0.0 lines| 9 => {"p":99}`, `1 => {}`)
	k.wantRefusals("(99)")
	// The tombstone is valid, although refusing it would save two rows.
	k.publish(`2 => `, `0.0 lines| 2 => {"p":2}`, `0.0 lines| 3 => {"p":2}`)
	k.wantRefusals("column p", "column p")
	k.want("TABLE t; TABLE lines", "1|NULL", "1|1")
}

func TestJobWritesItsTablesInOneTransaction(t *testing.T) {
	t.Parallel()
	for _, fields := range []string{"", "delivery: at-least-once"} {
		s := newShop(t, fmt.Sprintf(ordersDDL, "")+`ALTER TABLE t ADD tx int8 DEFAULT txid_current(); ALTER TABLE lines ADD tx int8 DEFAULT txid_current()`, &adapters.Set{})
		s.Deploy(s.spec(fields, s.document("lines", "lines", fields)))
		s.Call("shop/rows", "k", `1 => {}; 0.0 lines| 1 => {"p":1}`)
		s.Call("shop/rows", "k", `0.0 lines| 1 => ; 1 => ; 2 => {}; 0.0 lines| 2 => {"p":2}; 0.0 lines| 3 => {"x":1}`)
		await(t, "the dead letter", func() bool { return s.awaitState("running").DeadLetters == 1 })
		s.want("SELECT k FROM t; SELECT k FROM t JOIN lines USING (k, tx)", "2", "2")
		s.query("ALTER TABLE lines ADD x int")
		s.must(s.Jobs.Redrive(t.Context(), "shop", nil))
		s.Deploy(s.spec(fields, "")) // without the second egress
		s.Call("shop/rows", "k", `4 => {}`)
		s.must(s.Jobs.Stop(t.Context(), "shop"))
		s.want("SELECT k FROM lines ORDER BY k; SELECT max(k) FROM t; TABLE weir_refusals", "2", "3", "4")
	}
}
