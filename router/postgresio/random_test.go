//go:build postgres

package postgresio_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// randomShop generates tables t0, t1 and so on, and writes to them. Each function key has its own rows.
type randomShop struct {
	*rand.Rand
	tables int
}

func (r randomShop) pick(choices ...string) string { return choices[r.IntN(len(choices))] }

func (r randomShop) ddl() (ddl string) {
	for i := range r.tables {
		reference := func() string {
			return r.pick("", fmt.Sprintf("REFERENCES t%d (k) ON DELETE %s %s", r.IntN(i+1),
				r.pick("NO ACTION", "RESTRICT", "CASCADE", "CASCADE", "SET NULL"), r.pick("", "", "INITIALLY DEFERRED")))
		}
		ddl += fmt.Sprintf("CREATE TABLE t%d (k %s, p int %s, q int %s, u int %s, v int %s, g int %s, seen text);\n", i,
			r.pick("int PRIMARY KEY", "int PRIMARY KEY", "numeric PRIMARY KEY", "int UNIQUE, id serial PRIMARY KEY"), reference(), reference(),
			r.pick("", "", "UNIQUE"), r.pick("", "DEFAULT 7", "NOT NULL", "CHECK (v % 10 > 0)"), r.pick("", "GENERATED ALWAYS AS (v * 2) STORED"))
	}
	switch a, b := r.IntN(r.tables), r.IntN(r.tables); r.IntN(5) {
	case 0:
		ddl += fmt.Sprintf("ALTER TABLE t%d ADD UNIQUE (u); ALTER TABLE t%d ADD FOREIGN KEY (q) REFERENCES t%[1]d (u) ON UPDATE CASCADE ON DELETE SET NULL", a, b)
	case 1:
		ddl += fmt.Sprintf(`CREATE FUNCTION f() RETURNS trigger SET search_path FROM CURRENT LANGUAGE plpgsql AS $$ BEGIN
			new.seen = md5(concat(old.seen, (SELECT sum(v) FROM t%d WHERE div(k, 10) = div(new.k, 10)))); RETURN new; END $$;
			CREATE TRIGGER f BEFORE INSERT OR UPDATE OF u, v ON t%d FOR EACH ROW EXECUTE FUNCTION f()`, a, b)
	}
	return ddl
}

// write returns a record of a function key, and the same write in PL/pgSQL.
func (r randomShop) write(source int) (record, sql string) {
	own := func() string { return strconv.Itoa(10*source + r.IntN(4)) }
	table, key := fmt.Sprint("t", r.IntN(r.tables)), own()
	if r.IntN(5) == 0 {
		return fmt.Sprintf("%s| %s => ", table, key), fmt.Sprintf("DELETE FROM %s WHERE k = %s", table, key)
	}
	columns := r.pick("v", "p,v", "p,v", "q", "p,q,u,v")
	var fields, values []string
	for name := range strings.SplitSeq(columns, ",") {
		value := r.pick(own(), own(), own(), "null")
		fields, values = append(fields, fmt.Sprintf("%q:%s", name, value)), append(values, value)
	}
	return fmt.Sprintf("%s| %s => {%s}", table, key, strings.Join(fields, ",")),
		fmt.Sprintf("UPDATE %s SET (%s) = ROW(%s) WHERE k = %s; IF NOT FOUND THEN INSERT INTO %[1]s (k, %[2]s) VALUES (%[4]s, %[3]s); END IF",
			table, columns, strings.Join(values, ","), key)
}

// run writes one by one to the reference. It returns the records that are valid, or that only their
// own values make invalid, and the number of the latter.
func (r randomShop) run(reference *schema, withInvalid bool) (records []string, invalid int) {
	var all []string
	var script strings.Builder
	for invocation := range 30 {
		source := 1 + r.IntN(3)
		for range 1 + r.IntN(4) {
			record, sql := r.write(source)
			fmt.Fprintf(&script, "BEGIN %s; INSERT INTO results VALUES (''); EXCEPTION WHEN integrity_constraint_violation THEN INSERT INTO results VALUES (SQLSTATE); END;", sql)
			all = append(all, fmt.Sprintf("%d.%d %s", source, invocation, record))
		}
	}
	for i, state := range reference.query("CREATE TEMP TABLE results (state text, n serial); SET CONSTRAINTS ALL IMMEDIATE; DO $$ BEGIN " +
		script.String() + " END $$; SELECT state FROM results ORDER BY n") {
		if state == "" {
			records = append(records, all[i])
		} else if withInvalid && (state == "23502" || state == "23514") {
			records, invalid = append(records, all[i]), invalid+1
		}
	}
	return records, invalid
}

func TestRandomSchemasEndAsWithSingleStatements(t *testing.T) {
	count, err := strconv.Atoi(cmp.Or(os.Getenv("RANDOM_SCHEMAS"), "12"))
	must(t, err)
	for seed := range count {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			r := randomShop{rand.New(rand.NewPCG(uint64(seed), 1)), 2 + seed%3}
			ddl := r.ddl()
			s, reference, documents, dump := newSchema(t, ddl), newSchema(t, ddl), "", ""
			for i := range r.tables {
				documents += s.document(fmt.Sprint("t", i), fmt.Sprint("t", i), "key: [k]")
				dump += fmt.Sprintf("SELECT %d, k, p, q, u, v, g, seen FROM t%[1]d ORDER BY k;", i)
			}
			k := s.open("lane", documents).recovered()
			for round := range 3 {
				records, invalid := r.run(reference, round == 2)
				k.publish(records...)
				k.wantRefusals(slices.Repeat([]string{"column v"}, invalid)...)
				k.want(dump, reference.query(dump)...)
				if t.Failed() {
					t.Fatalf("round %d:\n%s\n%s", round, ddl, strings.Join(records, "\n"))
				}
			}
		})
	}
}
