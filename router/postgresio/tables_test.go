//go:build postgres

package postgresio_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// Each case is a type and pairs of a JSON value and the stored text, or "!" and part of the cause.
var typeCases = [][]string{
	{"bigint", `9223372036854775807`, "9223372036854775807", `"-9007199254740993"`, "-9007199254740993", `1.20e2`, "120", `null`, "NULL",
		`{"$weir":"BigInt","value":"7"}`, "7", `1.5`, "!whole", `9223372036854775808`, "!range", `""`, "!whole"},
	{"smallint", `-32768`, "-32768", `32768`, "!range"},
	{"numeric", `12345678901234567890.1234567890`, "12345678901234567890.1234567890", `"NaN"`, "NaN", `true`, "!number"},
	{"numeric(5,2)", `999.990`, "999.99", `0`, "0.00", `1.005`, "!rounded", `1000`, "!range"},
	{"real", `0.1`, "0.1", `0.10000000149011612`, "0.1", `16777217`, "!rounded", `1e-60`, "!range"},
	{"float8", `0.30000000000000004`, "0.30000000000000004", `9007199254740993`, "!rounded"},
	{"text", `"a\t\\N\n'\ud83d\ude00"`, "a\t\\N\n'😀", `""`, "", `12`, "12", `"\u0000"`, "!U+0000", `"\ud83d"`, "!Unicode", "\"\xff\"", "!Unicode"},
	{"varchar(2)", `"éé"`, "éé", `"ab "`, "!too long"},
	{"char(3)", `"ab"`, "ab "},
	{"bit(3)", `"101"`, "101", `"1011"`, "!bits"},
	{"bool", `true`, "t", `2`, "!true or false"},
	{"uuid", `"A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"`, "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", `"a0"`, "!UUID"},
	{"bytea", `"AP8="`, `\x00ff`, `[0,255]`, `\x00ff`, `{"0":0,"1":255}`, `\x00ff`, `"\\x00FF"`, `\x00ff`, `""`, `\x`, `"hello"`, "!base64", `[256]`, "!base64"},
	{"jsonb", `{"n":9007199254740993}`, `{"n": 9007199254740993}`, `"\\u0000"`, `"\\u0000"`, `["\u0000"]`, "!U+0000", `1e999999`, "!overflow"},
	{"timestamptz", `"2026-01-31T12:00:00.123456+01:00"`, "2026-01-31 20:00:00.123456+09", `"2026-01-31 12:00:00+00"`, "2026-01-31 21:00:00+09",
		`"2026-01-31T12:00:00"`, "!no zone", `"2026-01-31T12:00:00.1234567Z"`, "!rounded", `1700000000`, "!string", `"now"`, "!string"},
	{"timestamp(0)", `"2026-01-31T12:00:00+01:00"`, "2026-01-31 11:00:00", `"2026-01-31 12:00:00"`, "2026-01-31 12:00:00", `"2026-01-31T12:00:00.5Z"`, "!rounded"},
	{"date", `"2026-01-31T00:00:00+09:00"`, "2026-01-31", `"2026-01-31T01:00:00Z"`, "!lost", `"01/02/2026"`, "!string",
		`"0044-03-15 BC"`, "0044-03-15 BC", `"0004-02-29 BC"`, "!string", `"0000-01-01 BC"`, "!string", `"4714-11-23 BC"`, "!range", `"0000-01-01"`, "!range"},
	{"money", `"-$1,234.50"`, "-$1,234.50", `"$1.234,50"`, "!number", `"$12"`, "!number", `"£1.00"`, "!number"},
	{"time", `"13:30:00.5"`, "13:30:00.5", `"13:30:00+02"`, "!zone", `"25:00"`, "!range"},
	{"interval", `"PT90M"`, "01:30:00", `5000`, "!unit", `"-1h30m0.5s"`, "-01:30:00.5", `"2µs"`, "00:00:00.000002", `"1.0005ms"`, "!rounded"},
	{"tstzrange", `"[2026-01-01T00:00:00Z,)"`, `["2026-01-01 09:00:00+09",)`, `"empty"`, "empty", `"[2026-01-01,2026-01-02)"`, "!no zone"},
	{"tsrange", `"(,\"2026-01-01 02:00:00+02\"]"`, `(,"2026-01-01 00:00:00"]`},
	{"datemultirange", `"{[2026-01-01, 2026-01-03)}"`, "{[2026-01-01,2026-01-03)}", `"{[01/02/2026,)}"`, "!bound"},
	{"text[]", `["a\"\\,",null,"NULL"]`, `{"a\"\\,",NULL,"NULL"}`, `[]`, "{}", `"a"`, "!JSON array"},
	{"numeric(3,1)[]", `[[1],[2.5]]`, "{{1.0},{2.5}}", `[1.25]`, "!rounded", `[[1],[2,3]]`, "!malformed"},
	{"mood", `"ok"`, "ok", `"sad"`, "!enum"},
	{"mood[]", `["ok"]`, "{ok}", `["sad"]`, "!enum"},
	{"code", `"ab"`, "ab", `"abc"`, "!too long", `"no"`, "!code_check"},
	{"code[]", `["ab"]`, "{ab}", `["abc"]`, "!too long"},
	{"regconfig", `"german"`, "german", `"klingon"`, "!does not exist"},
	{"tsvector", `"a b"`, "'a' 'b'", `"'"`, "!syntax"},
}

func TestValuesArriveExactlyOrAreRefused(t *testing.T) {
	for _, c := range typeCases {
		t.Run(c[0], func(t *testing.T) {
			k := newSchema(t, "CREATE TYPE mood AS ENUM ('ok'); CREATE DOMAIN code varchar(2) CHECK (VALUE <> 'no'); CREATE TABLE t (id serial, v "+c[0]+")").sink("")
			var all, valid, stored, causes []string
			for pair := range slices.Chunk(c[1:], 2) {
				all = append(all, `{"v":`+pair[0]+`}`)
				if cause, refused := strings.CutPrefix(pair[1], "!"); refused {
					causes = append(causes, cause)
				} else {
					valid, stored = append(valid, all[len(all)-1]), append(stored, pair[1])
				}
			}
			k.publish(all...)
			k.want("SELECT v FROM t ORDER BY id", stored...)
			for _, r := range k.refusals {
				if !strings.HasPrefix(r.Cause, "column v (") {
					t.Errorf("the cause does not name the column: %s", r.Cause)
				}
			}
			k.publish(slices.Repeat(valid, 200)...) // with COPY
			k.want("SELECT v FROM t ORDER BY id", slices.Repeat(stored, 201)...)
			k.wantRefusals(causes...)
		})
	}
}

const uuidA, uuidB = "aaaaaaaa-0000-4000-8000-000000000000", "bbbbbbbb-0000-4000-8000-000000000000"

// Records, rows and causes are separated by "; ".
var tableCases = []struct{ name, ddl, fields, records, rows, causes string }{
	{"absent and null", "(k text PRIMARY KEY, a int DEFAULT 7, b int)", "",
		`x => {"b":1}; y => {"a":null}; x => {"a":2}; z => {}; z => ; {"b":1}`, "x|2|1; y|NULL|NULL", "column k"},
	{"partial update", "(k int PRIMARY KEY, a int NOT NULL, b int)", "", `1 => {"a":1}; 1 => {"b":2}; 2 => {"b":2}`, "1|1|2", "column a"},
	{"delete and insert", "(k int PRIMARY KEY, a int, b int)", "", `1 => {"a":1}; 01 => ; 1 => {"b":2}; 2 => {}; {"k":2} => `, "1|NULL|2", ""},
	{"names", `(user_id int PRIMARY KEY, "a""; b" int, "order" int, t int, v int NOT NULL)`, "",
		`{"UserID":1,"a\"\u003b b":2,"order":3,"v":5}; {"userId":1,"t":4}; {"t":1,"T":2}; {"other":1}; {"t":`, "1|2|3|4|5", `two fields; no column "other"; not a JSON object`},
	{"lenient", "(a numeric(3,1), b timestamp(0))", "unknownFields: ignore, round: true", `{"a":1.25,"b":"2026-01-01T00:00:00.6Z","c":1}`, "1.3|2026-01-01 00:00:01", ""},
	{"composite key", "(a int, b text, c int, PRIMARY KEY (b, a) INCLUDE (c))", "",
		`{"a":1,"b":"x"}; {"a":2,"b":"x"}; ["x",3] => {"c":1}; ["x",1] => ; {"a":2,"b":"x"} => ; x => `, "3|x|1", "(b, a)"},
	{"identity", "(id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, a int, b int GENERATED ALWAYS AS (a * 2) STORED)", "",
		`k => {"a":1}; k => {"id":null,"a":1}; {"a":1,"b":2}; {"id":1}`, "1|1|2; 2|1|2", "column b; GENERATED BY DEFAULT"},
	{"default in a composite key", "(a text DEFAULT 'main', b text, v int, PRIMARY KEY (a, b))", "",
		`["eu","z"] => {"v":1}; ["eu","z"] => {"v":2}; {"b":"y"}; {"b":"y"}`, "eu|z|2; main|y|NULL", "needs the fields (a, b)"},
	{"cascade within the table", "(k int PRIMARY KEY, a int REFERENCES t ON DELETE CASCADE)", "",
		`1 => {}; 2 => {"a":1}; 1 => ; 1 => {}; 3 => {"a":1}`, "1|NULL; 3|1", ""},
	{"row security for updates", `(k int PRIMARY KEY, v int, b int); ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (true);
		CREATE POLICY u ON t AS RESTRICTIVE FOR UPDATE USING (k < 5)`, "versionColumn: v",
		`1 => {"v":1}; 7 => {"v":1}; 1 => {"v":3}; 7 => {"v":3}; 1 => {"v":2}`, "1|3|NULL; 7|1|NULL", "row-level security"},
	{"row security for deletes", "(k int PRIMARY KEY); INSERT INTO t VALUES (1), (7); ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (k < 5)",
		"", `1 => ; 7 => `, "7", "row-level security hides"},
	{"ambiguous key", "(id uuid PRIMARY KEY DEFAULT '" + uuidA + "', a int)", "", uuidB + ` => {"a":1}; k => {"a":2}`, uuidA + "|2", "omittedKey"},
	{"key from its default", "(id uuid PRIMARY KEY DEFAULT '" + uuidA + "', a int)", "omittedKey: default", uuidB + ` => {"a":1}`, uuidA + "|1", ""},
	{"key from the record", "(id serial PRIMARY KEY, a int)", "omittedKey: record-key", `7 => {"a":1}; 7 => {"a":2}; 8 => {}; 8 => ; k => {}`, "7|2", "column id"},
	{"ignored key", "(id serial PRIMARY KEY, a int UNIQUE)", "", `2 => {"a":2}; 1 => {"a":1}; 3 => {"a":3}; 2 => ; {"id":6} => `, "4|2; 5|1", "set key"}, // the first try uses up 1 to 3
	{"ignored UUID", "(id uuid PRIMARY KEY DEFAULT '" + uuidA + "')", "omittedKey: default", uuidB + ` => {}; ` + uuidB + ` => `, uuidA, "set key"},
	{"real UUID", "(id uuid PRIMARY KEY DEFAULT '" + uuidA + "')", "omittedKey: default", uuidB + ` => {}; ` + uuidA + ` => `, "", ""},
	{"ignored keys that are no IDs", "(id serial PRIMARY KEY)", "", `ann => {}; {}; 1 => ; ann => `, "2", "set key"},
	{"append and delete by ID", "(id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY)", "key: [id], omittedKey: default", `2 => {}; 2 => {}; 1 => `, "2", ""},
	{"only deletes", "(id serial PRIMARY KEY); INSERT INTO t DEFAULT VALUES", "", `1 => `, "", ""},
	{"sequence that others use", "(id serial PRIMARY KEY); INSERT INTO t DEFAULT VALUES", "", `1 => {"id":1}; 2 => {"id":2}; 2 => `, "1", ""},
	{"natural key", "(id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, email text UNIQUE, n int)", "key: [email]",
		`b => {"n":1}; a => {"n":1}; x => {"email":"b","n":2}; a => ; {"email":null}`, "1|b|2", "null identifies no row"},
	{"key in its own order", "(a int, b int, UNIQUE (a, b))", "key: [b, a]", `[1,2] => {}; [1,2] => {}; [2,1] => {}; [2,1] => `, "2|1", ""},
	{"one omitted key column", "(name text, day int, n int, PRIMARY KEY (name, day))", "", `ann => {"day":5,"n":1}; ann => {"day":5,"n":2}`, "ann|5|2", ""},
	{"broken branch of a trigger", `(k int); CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS
		'BEGIN IF new.k = 2 THEN DELETE FROM absent; ELSIF new.k = 3 THEN RAISE disk_full; END IF; RETURN new; END';
		CREATE TRIGGER f BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION f()`, "", `{"k":2}; {"k":3}; {"k":1}`, "1", "absent; disk_full"},
	{"hstore", "(); CREATE EXTENSION hstore; ALTER TABLE t ADD h hstore", "", `{"h":"a=>1"}; {"h":{"a":1}}`, `"a"=>"1"`, "expected a string"},
	{"only defaults", "(id serial)", "", `{}; {}; 1 => `, "1; 2", "no primary key"},
	{"generated key", "(k text GENERATED ALWAYS AS (lower(a)) STORED PRIMARY KEY, a text)", "", `{"a":"x"}; {"a":"X"}; {"a":"y"}; y => `, "x|X", ""},
	{"numeric key", "(k numeric PRIMARY KEY, a int NOT NULL, b int)", "", `1 => {"a":1}; 1.0 => {"b":1}; 1.00 => {"b":2}; 2 => {"a":1}; 2.0 => ; 2 => {"a":3}`, "1|1|2; 2|3|NULL", ""},
	{"citext key", "(); CREATE EXTENSION citext; ALTER TABLE t ADD k citext PRIMARY KEY, ADD a int", "", `a => {"a":1}; A => {"a":2}; b => {}; B => `, "a|2", ""},
	{"collated key", "(); CREATE COLLATION ci (provider = icu, locale = 'und-u-ks-level2', deterministic = false); ALTER TABLE t ADD k varchar COLLATE ci PRIMARY KEY", "", `a => {}; b => {}; B => ; A => ; a => {}`, "a", ""},
	{"version", "(k int PRIMARY KEY, v int, a int)", "versionColumn: v", `1 => {"v":10,"a":1}; 1 => {"v":10,"a":2}; 1 => {"v":9,"a":3}; 1 => {"a":4}`, "1|10|2", "version is missing"},
	{"date version", "(k int PRIMARY KEY, v date)", "versionColumn: v", `1 => {"v":"2026-02-01"}; 1 => {"v":"2026-01-01"}`, "1|2026-02-01", ""},
	{"check", "(k int PRIMARY KEY, a int CONSTRAINT positive CHECK (a > 0))", "", `1 => {"a":-1}; 1 => {"a":1}`, "1|1", "column a"},
	{"skip replaced", "(k int PRIMARY KEY, a int CHECK (a > 0))", "skipReplaced: true", `1 => {"a":-1}; 1 => {"a":1}`, "1|1", ""},
	{"second unique index", "(k int PRIMARY KEY, a int); CREATE UNIQUE INDEX ON t (a)", "", `2 => {"a":1}; 2 => {"a":2}; 1 => {"a":1}; 0 => {"a":2}`, "1|1; 2|2", "Key (a)"},
	{"deferred", "(k int PRIMARY KEY, a int REFERENCES t INITIALLY DEFERRED)", "foreignKeyWait: 0s", `1 => {}; 2 => {"a":9}; 3 => {"a":1}`, "1|NULL; 3|1", "column a"},
	{"deferred until the end", "(k int PRIMARY KEY CHECK (k > 0), a int REFERENCES t INITIALLY DEFERRED)", "", `1 => {"a":2}; 0 => {}; 2 => {}`, "1|2; 2|NULL", "column k"},
	{"deferrable key", "(k int PRIMARY KEY DEFERRABLE, a int CHECK (a > 0))", "", `1 => {"a":1}; 1 => {"a":2}`, "1|2", ""},
	{"partitions", "(k int PRIMARY KEY) PARTITION BY RANGE (k); CREATE TABLE p PARTITION OF t FOR VALUES FROM (0) TO (5)", "", `1 => {}; 7 => {}`, "1", "(k) = (7)"},
	{"row security", "(k int PRIMARY KEY); ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (k < 5)", "", `1 => {}; 7 => {}`, "1", "row-level security"},
	{"trigger that omits a case", `(k int); CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS
		'BEGIN CASE new.k WHEN 1 THEN RETURN new; WHEN 2 THEN NULL; END CASE; END';
		CREATE TRIGGER f BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION f()`, "", `{"k":1}; {"k":2}; {"k":3}`, "1", "without RETURN; case not found"},
	{"update skips the insert trigger", `(k int PRIMARY KEY, a int); CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS
		'BEGIN new.a = 0; RETURN new; END';
		CREATE TRIGGER f BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION f()`, "key: [k]", `1 => {"a":1}; 1 => {"a":2}; 2 => {"a":3}`, "1|2; 2|0", ""},
	{"whole row runs the insert trigger", `(k int PRIMARY KEY, a text); CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS
		'BEGIN new.a = lower(new.a); RETURN new; END';
		CREATE TRIGGER f BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION f()`, "", `1 => {"a":"A"}; 1 => {"a":"B"}`, "1|b", ""},
	{"update takes no serial ID", "(id serial PRIMARY KEY, k text UNIQUE, a int)", "key: [k]", `z => {"a":1}; z => {"a":2}; y => {"a":3}; x => {"a":4}`, "1|z|2; 2|y|3; 3|x|4", ""},
	{"trigger", `(k int PRIMARY KEY, a int); CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS
		'BEGIN IF new.a = 0 THEN RAISE ''zero'' USING errcode = ''AB123''; END IF; new.a = old.a + new.a; RETURN new; END';
		CREATE TRIGGER f BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION f()`, "", `1 => {"a":1}; 1 => {"a":2}; 1 => {"a":0}; 1 => {"a":4}`, "1|7", "zero"},
}

func split(text string) []string {
	if text == "" {
		return nil
	}
	return strings.Split(text, "; ")
}

func TestTables(t *testing.T) {
	for _, c := range tableCases {
		t.Run(c.name, func(t *testing.T) {
			k := newSchema(t, "CREATE TABLE t "+c.ddl+"; GRANT ALL ON SCHEMA ME TO ME; GRANT ALL ON t TO ME; GRANT ALL ON ALL SEQUENCES IN SCHEMA ME TO ME").asRole().sink(c.fields)
			k.publish(split(c.records)...)
			k.want("SELECT * FROM t ORDER BY 1", split(c.rows)...)
			k.wantRefusals(split(c.causes)...)
		})
	}
}

func TestOneOutboxHasTheResultOfSingleWrites(t *testing.T) {
	for seed, c := range [][2]string{{"", ""}, {"", "versionColumn: v"}, {"NOT NULL", ""}, {"CHECK (a > 0)", "versionColumn: v"}, {"UNIQUE", ""}, {"NOT NULL CHECK (a > 3)", "skipReplaced: true"}} {
		ddl := "CREATE TABLE t (k int PRIMARY KEY, v int, b int, a int " + c[0] + ")"
		together, singly, random := newSchema(t, ddl).sink(c[1]), newSchema(t, ddl).sink(c[1]), rand.New(rand.NewPCG(uint64(seed), 0))
		var records []string
		for i := range 400 {
			record := fmt.Sprint(random.IntN(30)*random.IntN(2), " => ") // key 0 is hot
			if random.IntN(10) > 0 {
				record += fmt.Sprintf(`{"v":%d,"%c":%d}`, i+random.IntN(100), "aab"[random.IntN(3)], random.IntN(40))
			}
			records = append(records, record)
			singly.publish(record)
		}
		together.publish(records...)
		together.want("TABLE t ORDER BY k", singly.query("TABLE t ORDER BY k")...)
	}
}

func TestMostRowsAreRefused(t *testing.T) {
	eachRoute(t, func(t *testing.T, url string) {
		s := newSchema(t, "CREATE TABLE t (n int CHECK (n % 10 = 0))")
		s.url = url
		k := s.sink("")
		k.publish(numbered(`{"n":%d}`, 3000)...)
		k.want("SELECT count(*), count(DISTINCT n) FROM t", "300|300")
		k.wantRefusals(slices.Repeat([]string{"column n"}, 2700)...)
	})
}

func numbered(format string, n int) (records []string) {
	for i := range n {
		records = append(records, fmt.Sprintf(format, i))
	}
	return records
}

func TestHugeRows(t *testing.T) {
	k, huge := newSchema(t, "CREATE TABLE t (k text PRIMARY KEY, v text)").sink(""), strings.Repeat("x", 9<<20)
	k.publish(`a => {"v":"`+huge+`"}`, `{"k":"`+huge+`"}`, `b => {"v":"y"}`)
	k.want("SELECT k, length(v) FROM t ORDER BY k", "a|9437184", "b|1")
	k.wantRefusals("index row")
}
