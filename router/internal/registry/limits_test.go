package registry

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/testenv/capped"
)

// doubling returns a record that has 2^depth leaves, and no bytes on the wire.
func doubling(depth int) string {
	schema := record("L0")
	for i := range depth {
		schema = record(fmt.Sprint("L", i+1), "a "+schema+`,"default":{}`, fmt.Sprintf(`b "L%d","default":{}`, i))
	}
	return schema
}

// sequence formats the numbers 1 to n.
func sequence(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i+1)
	}
	return strings.TrimSuffix(b.String(), ",")
}

// expectRefusal checks the error, and that little memory was allocated before it.
func expectRefusal(t *testing.T, name, cause string, run func() string) {
	t.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	expect(t, name, run(), "error: "+cause)
	runtime.ReadMemStats(&after)
	limit := uint64(128) // garbage included
	if capped.Race() {
		limit *= 8 // sync.Pool then drops items at random, such as the matchers of regexp
	}
	if allocated := (after.TotalAlloc - before.TotalAlloc) >> 20; allocated > limit {
		t.Errorf("%s: allocated %d MiB", name, allocated)
	}
}

func TestDecodingIsBounded(t *testing.T) {
	repeat, name := strings.Repeat, strings.Repeat("n", 1000)
	union := "[" + sequence(2000, record("R%d")+",") + "]"
	nestedAny := ""
	for range 1000 {
		nestedAny = delimited(1, "x/google.protobuf.Any") + delimited(2, nestedAny)
	}
	for _, c := range []struct{ name, writer, reader, payload, cause string }{
		{"schema size", `"int"` + repeat(" ", maxSchemaBytes), "", "", "more than 2097152 bytes"},
		{"schema depth", repeat(`{"type":"array","items":`, 2000) + `"int"` + repeat("}", 2000), "", "", "levels deep"},
		{"namespace", record(repeat(name, 100) + ".R"), "", "", "a name has"},
		{"resolution", union, union, "", "too many types"},
		{"endless record", record("R", `r "R"`), "", "", "too deeply"},
		{"long list", record("R", `r ["null","R"]`), "", repeat("\x02", 1<<20), "too deeply"},
		{"empty items", array(`"null"`), "", long(1 << 60), "too many items"},
		{"blocks of empty items", array(`"null"`), "", repeat(long(1000), 10000), "invalid.maxBytes"},
		{"skipped empty items", record("R", "a "+array(`"null"`)), record("R"), repeat(long(1<<20), 10000), "too many steps"},
		{"empty records", doubling(60), "", "", "invalid.maxBytes"},
		{"skipped empty records", doubling(60), record("L60"), "", "too many steps"},
		{"defaults", record("L60"), doubling(60), "", "too many steps"},
		{"long symbols", array(`{"type":"enum","name":"E","symbols":["` + name + `"]}`), "", long(1e5) + repeat("\x00", 1e5+1), "invalid.maxBytes"},
		{"long paths", record("R", name+" "+array(events)), "", long(1e4) + repeat("\x02", 2e4) + "\x00", "recordNames: inline"},
		{"string length", `"string"`, "", long(1 << 40), "truncated"},
		{"decimal scale", decimal(2e9, 2e9), "", "\x01", "a decimal exceeds"},
		{"decimal size", decimal(9, 2), "", repeat("\x01", 1<<20), "a decimal exceeds"},
		{"scale in the record", `{"type":"bytes","logicalType":"big-decimal"}`, "", "\x02\x01" + long(-2e9), "a decimal exceeds"},

		{"Protobuf schema depth", proto3 + "option (a) = " + repeat("{a /*}*/", 1e5), "", "", "levels deep"},
		{"Protobuf tokens", proto3 + repeat(";", 1<<20), "", "", "tokens"},
		{"Protobuf names", proto3 + repeat("message "+name+"{", 30) + sequence(1e4, "int32 f%d = %[1]d;"), "", "", "names are too long"},
		{"empty messages", proto3 + "message M { repeated M m = 1; }", "", "\x00" + repeat("\x0a\x00", 1<<19), "too many elements"},
		{"implicit fields", proto3 + "message M { repeated M m = 1; int32 " + name + " = 2; }", "", "\x00" + repeat("\x0a\x00", 1e4), "invalid.maxBytes"},
		{"nested Any", anySchema, "", "\x00" + delimited(1, nestedAny), "too deeply"},
	} {
		expectRefusal(t, c.name, c.cause, func() string { return read(c.writer, c.reader, c.payload) })
	}
}

func TestEncodingIsBounded(t *testing.T) {
	repeat := strings.Repeat
	backtracking := record("A", `n ["null","A",`+record("B", `n ["null","A","B"]`)+`]`)
	for _, c := range []struct{ name, schema, value, cause string }{
		{"defaults", doubling(60), "{}", "too many steps"},
		{"endless default", record("R", `r "R","default":{}`), "{}", "too deeply"},
		{"long defaults", array(record("R", `s "string","default":"`+repeat("x", 1<<20)+`"`)), "[" + repeat("{},", 1e4) + "{}]", "encoded value has more"},
		{"union branches", backtracking, repeat(`{"n":`, 60) + "1" + repeat("}", 60), "too many steps"},
		{"exponent", decimal(2e9, 0), "1e8000000", "a decimal exceeds"},
		{"fixed size", `{"type":"fixed","name":"F","size":2000000000,"logicalType":"decimal","precision":9}`, "1", "a decimal exceeds"},
		{"empty messages", proto3 + "message M { repeated M m = 1; }", `{"m":[` + repeat("{},", 1e6) + "{}]}", "too many elements"},
	} {
		expectRefusal(t, c.name, c.cause, func() string { return write(c.schema, c.value) })
	}
}
