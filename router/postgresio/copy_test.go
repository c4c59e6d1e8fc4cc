//go:build postgres

package postgresio_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/adapters"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// copyRow writes a change to the egress that is named after its table.
func copyRow(c *runtimetest.Call) error {
	var change struct {
		Before struct{ ID json.RawMessage }
		After  json.RawMessage
		Source struct{ Table string }
		Op     string
	}
	err := json.Unmarshal(c.Value, &change)
	if change.Op == "d" {
		c.Effect(abi.Op{Kind: abi.Egress, Target: []byte(change.Source.Table), Key: bytes.ReplaceAll(bytes.Trim(change.Before.ID, `"`), []byte(`\\`), []byte(`\`)), NoValue: true})
	} else {
		c.Put(change.Source.Table, c.Key, change.After)
	}
	return err
}

// copyJob copies each table to one with the prefix copy_.
func (s *schema) copyJob(fields string, tables ...string) *functions.Job {
	text := fmt.Sprintf("---\nkind: weir.v1/postgres-ingress\nspec: {id: in, url: %q, password: '${env:WEIR_SECRET_PG}', tables: [%s.%s], targets: [shop/copy], %s}\n",
		s.url, s.name, strings.Join(tables, ", "+s.name+"."), fields)
	for _, name := range tables {
		text += s.document(name, "copy_"+name, strings.TrimPrefix(fields, oneKey))
	}
	return s.job(text)
}

// checkCopy runs a copyJob through its snapshot and through changes, and compares the tables.
func (s *shop) checkCopy(changes, fields string, tables ...string) {
	s.t.Helper()
	s.query("CREATE TABLE done (id int PRIMARY KEY); CREATE TABLE copy_done (id int PRIMARY KEY); INSERT INTO done VALUES (1)")
	job := s.copyJob(fields, append(tables, "done")...)
	job.Modules[0].Digest = "shop"
	must(s.t, job.Bind([]*functions.Description{s.Modules["shop"].Description()}))
	s.Deploy(job)
	s.awaitTrue("SELECT count(*) = 1 FROM copy_done")
	s.query(changes + "; INSERT INTO done VALUES (2)")
	s.awaitTrue("SELECT count(*) = 2 FROM copy_done")
	s.must(s.Jobs.Stop(s.t.Context(), "shop"))
	for _, name := range tables {
		s.want(fmt.Sprintf("SELECT a, b FROM %s a FULL JOIN copy_%[1]s b ON a.id::text = b.id::text WHERE a::text IS DISTINCT FROM b::text", name))
	}
}

// copiedValues has a type and its values on each line.
const copiedValues = `money | 1234.50 | -0.01 | 0 | -92233720368547758.08
money[] | {1000,-2,NULL}
date | 0044-03-15 BC | 0001-02-29 BC | 4714-11-24 BC | 5874897-12-31 | infinity | 0001-01-01
timestamp | 0044-03-15 12:00:00.5 BC | 294276-12-31 23:59:59.999999 | -infinity
timestamptz | 0001-01-01 00:00:00+05 | 10000-01-01 00:00:00+00 | 1800-01-01 00:00:00
daterange | [0044-03-15 BC,10000-01-01) | empty | (,infinity]
tstzmultirange | {[0044-03-15 BC,2020-01-01),[12000-01-01,)} | {}
time | 24:00:00
timetz | 12:00:00.5+05:30:15
interval | -1 year 2 days -00:00:00.000001 | 0
box[] | {(1,1),(0,0);(3,3),(2,2)} | {{(1,1),(0,0)};{NULL}}
bytea[] | {{a,b},{NULL,NULL},{"",c}}
"char" | \377 | a
int8 | -9223372036854775808
numeric | 1.10 | NaN | -Infinity | 1e-400
float4 | 1e-45 | 3.4028235e38 | -0
float8 | 5e-324 | 1e23 | NaN
json | {"a": 1,  "a": "\u0000"} | "x"
jsonb[] | {"[1]","{}",NULL}
text[] | {{"NULL",NULL},{"","\"{,"}}
varbit | 0101
xml | <a>b</a>
inet | ::1/64
int2vector | 1 2
oid | 4294967295
tsquery | a & !b
pair | (1,"a b") | (,)
pair[] | {"(1,x)"}
ints | {1,2}`

func TestEgressWritesWhatTheIngressSends(t *testing.T) { copyValues(t, copiedValues, "") }

func TestTextValuesKeepWhatJSONCannot(t *testing.T) {
	copyValues(t, copiedValues+"\njsonb | null\nint[] | [0:1]={1,2}\njsonb[] | {{1},{\"null\"}}\nints[] | {\"{1}\",\"{2,3}\"}", "values: text")
}

func TestTextValuesDeleteByABinaryKey(t *testing.T) {
	s := newShop(t, `CREATE TABLE t (id bytea PRIMARY KEY); ALTER TABLE t REPLICA IDENTITY FULL; CREATE TABLE copy_t (LIKE t INCLUDING INDEXES);
		INSERT INTO t VALUES ('a'), ('b')`, &adapters.Set{})
	s.checkCopy("DELETE FROM t WHERE id = 'a'", "values: text", "t")
}

func copyValues(t *testing.T, values, fields string) {
	ddl, rows := "CREATE TYPE pair AS (a int, b text); CREATE DOMAIN ints AS int[]; CREATE TABLE t (id serial PRIMARY KEY", ""
	for i, line := range strings.Split(values, "\n") {
		parts := strings.Split(line, " | ")
		ddl += fmt.Sprintf(", c%d %s", i, parts[0])
		rows += fmt.Sprintf("INSERT INTO t (c%d) VALUES ('%s');", i, strings.Join(parts[1:], "'), ('"))
	}
	s := newShop(t, ddl+"); ALTER TABLE t REPLICA IDENTITY FULL; CREATE TABLE copy_t (LIKE t INCLUDING INDEXES);"+rows, &adapters.Set{})
	s.checkCopy(rows, fields, "t")
}

const (
	oneKey       = `key: '"all"'`
	customersDDL = `CREATE TABLE %[1]scustomers (id int PRIMARY KEY, phone int UNIQUE, UNIQUE (id, phone));
		CREATE TABLE %[1]sorders (id int PRIMARY KEY, customer int REFERENCES %[1]scustomers ON DELETE CASCADE);
		CREATE TABLE %[1]slines (id int PRIMARY KEY, order_id int REFERENCES %[1]sorders ON DELETE CASCADE);`
	dropConstraints = `ALTER TABLE copy_customers DROP CONSTRAINT copy_customers_phone_key;
		ALTER TABLE copy_orders DROP CONSTRAINT copy_orders_customer_fkey; ALTER TABLE copy_lines DROP CONSTRAINT copy_lines_order_id_fkey;`
)

func (s *schema) copyWarnings(fields string) string {
	notes, err := env.CheckJob(s.t.Context(), s.copyJob(fields, "customers", "orders", "lines"))
	must(s.t, err)
	return strings.ReplaceAll(strings.Join(notes, "\n"), s.name+".", "")
}

func TestDeploymentNamesTheConstraintsThatEndangerACopy(t *testing.T) {
	s := newSchema(t, fmt.Sprintf(customersDDL, "copy_"))
	want := "of foreign key copy_lines_order_id_fkey on copy_lines, foreign key copy_orders_customer_fkey on copy_orders, index copy_customers_phone_key on copy_customers;"
	if got := s.copyWarnings(""); !strings.Contains(got, want) || !strings.Contains(got, oneKey) {
		t.Error(got)
	}
	s.query("ALTER TABLE copy_lines ADD CONSTRAINT moves FOREIGN KEY (order_id) REFERENCES copy_orders ON UPDATE CASCADE")
	if got := s.copyWarnings(oneKey); !strings.HasSuffix(got, "of foreign key moves on copy_lines; drop each from the copy") {
		t.Error(got)
	}
}

func TestEachAdvisedFixCopiesRelatedTables(t *testing.T) {
	changes := "DELETE FROM customers WHERE id = 100;"
	for i := 1; i < 50; i++ {
		changes += fmt.Sprintf("UPDATE orders SET customer = %d + 50 WHERE customer = %[1]d; DELETE FROM customers WHERE id = %[1]d; INSERT INTO customers VALUES (-%[1]d, %[1]d);", i)
	}
	for name, fix := range map[string]struct{ ddl, fields string }{"NoConstraints": {ddl: dropConstraints}, "OneKey": {fields: oneKey}} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t, fmt.Sprintf(customersDDL, "")+fmt.Sprintf(customersDDL, "copy_")+fix.ddl+`INSERT INTO customers SELECT i, i FROM generate_series(1, 100) i;
				INSERT INTO orders SELECT id + 1000, id FROM customers; INSERT INTO lines SELECT id + 1000, id FROM orders`, &adapters.Set{})
			if got := s.copyWarnings(fix.fields); got != "" {
				t.Error(got)
			}
			s.checkCopy(changes, fix.fields, "customers", "orders", "lines")
		})
	}
}

func TestDeploymentNamesTheColumnsThatEndangerACopy(t *testing.T) {
	generated := "g int GENERATED ALWAYS AS (1) STORED"
	s := newSchema(t, "CREATE TABLE orders (id int PRIMARY KEY, "+generated+`); CREATE TABLE copy_orders (id numeric(9) PRIMARY KEY, g int);
		CREATE TABLE copy_customers (id numeric, f float8, v varchar, PRIMARY KEY (id, f, v)); CREATE TABLE copy_lines (LIKE orders INCLUDING ALL)`)
	got, omits := strings.ReplaceAll(s.copyWarnings(""), `"`, ""), s.query("SHOW server_version_num")[0] < "18"
	if !strings.Contains(got, "in column f of copy_customers, column id of copy_customers;") ||
		strings.Contains(got, "column g of orders; if the job copies that table to copy_orders,") != omits || strings.Contains(got, "copy_lines") {
		t.Error(got)
	}
}

func TestEachAdvisedFixCopiesAKeyThatChangesToAnEqualValue(t *testing.T) {
	for keyType, fields := range map[string]string{"text": "values: text", "numeric": oneKey} {
		t.Run(keyType, func(t *testing.T) {
			s := newShop(t, `CREATE TABLE t (id numeric PRIMARY KEY); ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t SELECT generate_series(1, 100);
				CREATE TABLE copy_t (id `+keyType+" PRIMARY KEY)", &adapters.Set{})
			s.checkCopy("UPDATE t SET id = id * 1.0; UPDATE t SET id = round(id) WHERE id > 50", fields, "t")
		})
	}
}
