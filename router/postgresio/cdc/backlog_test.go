//go:build postgres

package cdc_test

import (
	"testing"

	"github.com/weir-run/weir/router"
)

func TestTheBacklogEndsAtTheLogPositionOfTheStart(t *testing.T) {
	t.Parallel()
	r := newSchema(t, oneRow+"CREATE TABLE unread (id int)").read("table: t")
	r.want(firstRow)
	for _, missed := range []struct {
		sql     string
		changes int
	}{{"INSERT INTO t SELECT generate_series(2, 2001), 0", 2000}, {"INSERT INTO unread VALUES (1)", 0}, {"SELECT 1", 0}} {
		r.stop()
		r.awaitTrue("SELECT NOT active" + mySlots)
		r.query(missed.sql)
		r.restart()
		if !router.LoadOf(r.Ingress).Done {
			t.Fatal("the initial data is only the snapshot")
		}
		read := 0
		for !router.BacklogOf(r.Ingress).Done {
			changes, err := r.fetch(100)
			must(t, err)
			read += len(changes)
		}
		if read != missed.changes {
			t.Fatalf("%s: the backlog had %d changes, want %d", missed.sql, read, missed.changes)
		}
	}
}
