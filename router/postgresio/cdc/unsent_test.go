//go:build postgres

package cdc_test

import (
	"fmt"
	"strings"
	"testing"
)

// unsentStep has transactions that are separated by "|", and the kind of change that they make.
type unsentStep struct{ sql, kind string }

// runUnsent checks that exactly the steps with a kind stop the ingress, until it ignores that kind.
// It does not run in parallel, because other tests' transactions would lower the horizon.
func runUnsent(t *testing.T, ddl string, steps []unsentStep) {
	r := newSchema(t, ddl).read("table: t")
	r.want(firstRow)
	for i, step := range steps {
		t.Log(step.sql)
		r.stop()
		for sql := range strings.SplitSeq(step.sql, "|") {
			if strings.HasPrefix(sql, "VACUUM") { // which must be the only statement
				_, err := server.Query(t.Context(), r.expand(sql))
				must(t, err)
			} else {
				r.query(sql)
			}
		}
		last := fmt.Sprint(100 + i)
		r.query("INSERT INTO t VALUES (" + last + ")")
		r.fields = "table: t"
		if step.kind != "" {
			r.restart()
			wantError(t, r.failure(), "set ignore: ["+step.kind+"]")
			r.fields += ", ignore: [" + step.kind + "]"
		}
		r.restart()
		for r.take(1)[0].Key != last {
		}
	}
}

func TestOnlyUnsentChangesToPartitionsStopTheIngress(t *testing.T) {
	runUnsent(t, partitioned+"CREATE TABLE rest PARTITION OF t DEFAULT", []unsentStep{
		{"CREATE TABLE empty PARTITION OF t FOR VALUES IN (9)", ""},
		{"VACUUM FULL MINE.t", ""},
		{"ALTER TABLE t ADD w int|VACUUM FULL MINE.t", ""},
		{"VACUUM FULL MINE.p1|UPDATE t SET v = 1", ""},
		{"CREATE TABLE p2 PARTITION OF t FOR VALUES IN (2); INSERT INTO t VALUES (2)", ""},
		{"CREATE TABLE p4 (LIKE t)|ALTER TABLE t ATTACH PARTITION p4 FOR VALUES IN (4)|INSERT INTO t VALUES (4)", ""},
		{"DELETE FROM p4|VACUUM FULL MINE.p4|REINDEX TABLE p4", ""},
		{"DELETE FROM p2; TRUNCATE p1; INSERT INTO t VALUES (1), (2); ANALYZE p1", "truncate"},
		{"TRUNCATE p1|REINDEX TABLE p1|ANALYZE p1", "truncate"},
		{"CREATE TABLE p3 (LIKE t); INSERT INTO p3 VALUES (3); ALTER TABLE t ATTACH PARTITION p3 FOR VALUES IN (3)", "attach"},
		{"ALTER TABLE t DETACH PARTITION p2", "detach"},
		{"ALTER TABLE t ATTACH PARTITION p2 FOR VALUES IN (2)", "attach"},
		{"DROP TABLE p3", "detach"},
		{"ALTER TABLE t ALTER v TYPE int USING v * 100", "rewrite"},
		{"ALTER TABLE t ADD note text|VACUUM FULL MINE.empty", ""},
		{"TRUNCATE t", "truncate"},
	})
}

func TestOnlyUnsentChangesToATableStopTheIngress(t *testing.T) {
	runUnsent(t, oneRow, []unsentStep{
		{"ALTER TABLE t ADD w varchar(5)|VACUUM FULL MINE.t", ""},
		{"ALTER TABLE t ALTER v TYPE int USING v + 1|ALTER TABLE t ALTER v SET DEFAULT 1|VACUUM FULL MINE.t", "rewrite"},
		{"TRUNCATE t", "truncate"},
		{"ALTER TABLE t ALTER w TYPE varchar(9)", ""},
	})
}

func TestCatalogChangesThatAlterRowsRaiseAWarning(t *testing.T) {
	r := newSchema(t, partitioned+`CREATE TYPE unused AS ENUM ('a'); CREATE TYPE status AS ENUM ('open'); CREATE DOMAIN statuses status[];
		CREATE TYPE box2 AS (s statuses); ALTER TABLE t ADD b box2, ADD old int DEFAULT 1`).read("table: t, unchangedValues: omit")
	r.take(1)
	r.stop()
	for _, step := range [][2]string{
		{"ALTER TYPE status ADD VALUE 'new' BEFORE 'open'; ALTER TYPE unused RENAME VALUE 'a' TO 'b'", ""},
		{"ALTER TYPE status RENAME VALUE 'new' TO 'pending'", "enum value"},
		{"ALTER TABLE t ADD u unused; ALTER TABLE t ALTER u SET DEFAULT 'b'", ""},
		{"ALTER TABLE t ADD credit int DEFAULT 100; ALTER TABLE t ALTER credit DROP DEFAULT", "column credit was added"},
		{"ALTER TYPE box2 ADD ATTRIBUTE n int", "type was altered in column b"},
		{"ALTER TABLE t RENAME u TO w", "column w was renamed"},
		{"ALTER TABLE t DROP credit", "column number 6 was"},
		{"ALTER TABLE t ALTER old TYPE oid", "altered in column old"},
		{"ALTER TABLE t ADD s varchar(5)", ""},
		{"ALTER TABLE t ALTER s TYPE text", ""},
		{"ALTER TYPE status RENAME TO state", ""},
	} {
		r.log.Reset()
		r.query(step[0] + "; UPDATE t SET v = v + 1")
		r.restart()
		r.take(1)
		r.stop()
		if log := r.log.String(); !strings.Contains(log, step[1]) || strings.Contains(log, "--rebuild") != (step[1] != "") {
			t.Errorf("%s: got %q, want %q", step[0], log, step[1])
		}
	}
}

func TestNamesThatCameAndWentBetweenChecksRaiseAWarning(t *testing.T) {
	t.Parallel()
	r := newSchema(t, oneRow+`CREATE TYPE e AS ENUM ('a "b",\ (c]'); CREATE DOMAIN list e[]; CREATE TYPE pair AS (n text, l list);
		CREATE TYPE erange AS RANGE (subtype = e); ALTER TABLE t ADD e e, ADD p pair, ADD r erange, ADD m emultirange`).read("table: t, unchangedValues: omit")
	r.take(1)
	r.stop()
	check := func(sql, want string) {
		r.log.Reset()
		r.query(sql)
		r.restart()
		r.take(1)
		r.stop()
		if log := r.log.String(); !strings.Contains(log, want) || strings.Contains(log, "rows-outdated") != (want != "") {
			t.Errorf("%s: got %q, want %q", sql, log, want)
		}
	}
	check("ALTER TABLE t ADD x int; UPDATE t SET x = 5; ALTER TABLE t RENAME x TO y", "column x was renamed")
	for i, set := range []string{"r = 'empty', e = @", "p = ROW('x,', ARRAY[@, NULL])", "r = erange(NULL, @)", "m = emultirange(erange(@, NULL))"} {
		r.query("ALTER TYPE e ADD VALUE 'typo'")
		check("UPDATE t SET "+strings.ReplaceAll(set, "@", "'typo'::e")+fmt.Sprintf("; ALTER TYPE e RENAME VALUE 'typo' TO 'v%d'", i), "typo")
		check("UPDATE t SET "+strings.ReplaceAll(set, "@", "enum_first(NULL::e)"), "")
	}
}
