package registry

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/twmb/avro"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// record returns an Avro schema. Each field is its name, a space, and its type with any attributes.
func record(name string, fields ...string) string {
	var list []string
	for _, f := range fields {
		name, rest, _ := strings.Cut(f, " ")
		list = append(list, fmt.Sprintf(`{"name":%q,"type":%s}`, name, rest))
	}
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(list, ","))
}

func array(items string) string { return `{"type":"array","items":` + items + `}` }
func long(n int64) string       { return string(binary.AppendVarint(nil, n)) }

func decimal(precision, scale int) string {
	return fmt.Sprintf(`{"type":"bytes","logicalType":"decimal","precision":%d,"scale":%d}`, precision, scale)
}

// delimited returns a length-delimited Protobuf field.
func delimited(number byte, content string) string {
	return string(binary.AppendUvarint([]byte{number<<3 | 2}, uint64(len(content)))) + content
}

const (
	proto3    = `syntax = "proto3";`
	anySchema = proto3 + `import "google/protobuf/any.proto"; import "google/protobuf/wrappers.proto";
		message M { google.protobuf.Any extra = 1; } message Known { int64 n = 1; double d = 2; }`
)

var events = `["null",` + record("bank.Deposit", `cents "long"`) + "," + record("bank.Withdrawal", `cents "long"`) + "]"

func compile(text string) (*Schema, error) { return Compile(text, strings.HasPrefix(text, "syntax")) }

// read returns the JSON and the names of nested records, or the error.
func read(writer, reader, payload string) string {
	s, err := compile(writer)
	if err == nil && reader != "" {
		s, err = s.ReadAs(must(compile(reader)))
	}
	var o Output
	if err == nil {
		err = s.Decode(&o, Frame{Payload: []byte(payload)}, Options{MaxBytes: 1 << 20})
	}
	if err != nil {
		return "error: " + err.Error()
	}
	for _, h := range o.Names {
		if h.Key != NameHeader {
			o.JSON = fmt.Appendf(o.JSON, " %s=%s", h.Key, h.Value)
		}
	}
	return string(o.JSON)
}

// write returns the payload, or the error.
func write(schema, value string) string {
	data, err := must(compile(schema)).Encode([]byte(value))
	if err != nil {
		return "error: " + err.Error()
	}
	return string(data[headerBytes:])
}

// expect compares a result exactly, and an error by a part of its text.
func expect(t *testing.T, name, got, want string) {
	t.Helper()
	part, fails := strings.CutPrefix(want, "error: ")
	if got != want && !(fails && strings.HasPrefix(got, "error: ") && strings.Contains(got, part)) {
		t.Errorf("%s: got %.300q, want %q", name, got, want)
	}
}

var decodeCases = []struct{ name, writer, reader, payload, want string }{
	{"invalid decimal", record("R", "a "+decimal(2, 5)), "", "\x02x", `{"a":"eA=="}`},
	{"invalid UTF-8", `"string"`, "", "\x04a\xe9", "error: not valid UTF-8"},
	{"invalid default", record("R", `a "string","default":null`), "", "\x02x", `{"a":"x"}`},
	{"invalid names", record("my-db.1R", `a-b "string"`), "", "\x02x", `{"a-b":"x"}`},
	{"logical type on another type", `{"type":"string","logicalType":"date"}`, "", "\x02x", `"x"`},
	{"logical type on the field", record("R", `a ["null","int"],"logicalType":"date"`), "", "\x02\x02", `{"a":"1970-01-02T00:00:00Z"}`},
	{"bytes have no length", `"bytes"`, "", "hello", `"aGVsbG8="`},
	{"time after midnight", `{"type":"int","logicalType":"time-millis"}`, "", long(25 * 3600_000), `"25:00:00"`},
	{"forward reference", record("n.R", `a "S"`, "b "+record("S")), "", "", `{"a":{},"b":{}}`},
	{"sized block and repeated key", `{"type":"map","values":"int"}`, "", "\x03\x0c\x02b\x02\x02a\x04\x02\x02b\x06\x00", `{"a":2,"b":3}`},
	{"trailing bytes", `"int"`, "", "\x02\x02", "error: 1 bytes follow"},
	{"names in an array", record("R", "e "+array(events)), "", "\x06\x04\x0a\x00\x02\x0a\x00",
		`{"e":[{"cents":5},null,{"cents":5}]} weir_type/e/0=bank.Withdrawal weir_type/e/2=bank.Deposit`},
	{"names in a map", `{"type":"map","values":` + events + `}`, "", "\x02\x06a/b\x02\x0a\x00", `{"a/b":{"cents":5}} weir_type/a~1b=bank.Deposit`},

	{"defaults", record("R"), record("R", `qty "int","default":1`, `b "bytes","default":"\u00ff"`, "d "+decimal(4, 2)+`,"default":"\u0004\u00d2"`),
		"", `{"b":"/w==","d":12.34,"qty":1}`},
	{"no default", record("R"), record("R", `qty "int"`), "", `error: field "qty": it is missing`},
	{"alias and removal", record("R", "x "+array(events), `a "int"`), record("R", `b ["null","double"],"aliases":["a"]`), "\x02\x02\x02\x00\x06", `{"b":3}`},
	{"other record", record("Deposit"), record("Withdrawal"), "", "error: cannot read Deposit as Withdrawal"},
	{"other unit", `{"type":"long","logicalType":"timestamp-millis"}`, `{"type":"long","logicalType":"timestamp-micros"}`, long(1000), `"1970-01-01T00:00:01Z"`},
	{"other scale", decimal(4, 2), decimal(6, 4), "\x04\xd2", "12.34"},
	{"enum default", `{"type":"enum","name":"E","symbols":["A","B"]}`, `{"type":"enum","name":"E","symbols":["X"],"default":"X"}`, "\x02", `"X"`},
	{"removed branch", `["null","int"]`, `"long"`, "\x00", "error: cannot read null as long"},

	{"known Any", anySchema, "", "\x00" + delimited(1, delimited(1, "x/Known")+delimited(2, "\x08\x05")), `{"extra":{"@type":"x/Known","d":0,"n":5}}`},
	{"unknown Any", anySchema, "", "\x00" + delimited(1, delimited(1, "x/Other")+delimited(2, "\x08\x05")), `{"extra":{"@type":"x/Other","value":"CAU="}}`},
	{"wrapper in Any", anySchema, "", "\x00" + delimited(1, delimited(1, "x/google.protobuf.Int64Value")+delimited(2, "\x08\x05")),
		`{"extra":{"@type":"x/google.protobuf.Int64Value","value":5}}`},
	{"Google's types", proto3 + `import "google/type/money.proto"; message M { google.type.Money m = 1; }`, "",
		"\x00\x0a\x02\x10\x03", `{"m":{"currency_code":"","nanos":0,"units":3}}`},
	{"Confluent's types", proto3 + `import "confluent/meta.proto"; import "confluent/type/decimal.proto";
		message M { confluent.type.Decimal d = 1 [(confluent.field_meta) = {params: [{key: "scale", value: "2"}]}]; }`, "",
		"\x00\x0a\x06\x0a\x02\x04\xd2\x18\x02", `{"d":{"precision":0,"scale":2,"value":"BNI="}}`},
	{"new Protobuf field", proto3 + "message M {}", proto3 + "message A {} message M { int32 qty = 1; }", "\x00", `{"qty":0}`},
	{"redefined Timestamp", proto3 + "package google.protobuf; message Timestamp {}", "", "\x00", "error: redefine"},
	{"redefined Struct", proto3 + "package google.protobuf; message Struct { Struct s = 1; }", "", "\x00", "error: redefine"},
}

func TestDecode(t *testing.T) {
	for _, c := range decodeCases {
		expect(t, c.name, read(c.writer, c.reader, c.payload), c.want)
	}
}

func double(f float64) string {
	return string(binary.LittleEndian.AppendUint64(nil, math.Float64bits(f)))
}

var encodeCases = []struct{ schema, value, want string }{
	{`["float","long","double"]`, "16777217", "\x02" + long(16777217)},
	{`["float","long","double"]`, "1234567.891", "\x04" + double(1234567.891)},
	{`["float","double"]`, "0.5", "\x00\x00\x00\x00\x3f"},
	{`["double","long"]`, "1152921504606847000", "\x02" + long(1152921504606847000)},
	{`["int","long"]`, "2147483648", "\x02" + long(2147483648)},
	{`["int","long"]`, `{"long":1}`, "\x02\x02"},
	{`["double",` + decimal(20, 18) + `]`, "1.000000000000000001", "\x02\x10\x0d\xe0\xb6\xb3\xa7\x64\x00\x01"},
	{`["bytes",{"type":"enum","name":"E","symbols":["PAID"]}]`, `"PAID"`, "\x02\x00"},
	{`[{"type":"int","logicalType":"date"},{"type":"long","logicalType":"timestamp-millis"}]`, `"1970-01-01T00:00:01Z"`, "\x02" + long(1000)},
	{`[` + array(`"int"`) + `,"null"]`, "null", "\x02"},
	{events, `{"cents":5}`, "error: fits both bank.Deposit and bank.Withdrawal"},
	{events, `{"Withdrawal":{"cents":5}}`, "\x04\x0a"},
	{events, `{"bank.Deposit":{"cents":5}}`, "\x02\x0a"},
	{events, `{"@type":"bank.Withdrawal","cents":5}`, "\x04\x0a"},
	{events, `{"Withdrawal":{"euros":5}}`, `error: no field "euros"`},
	{"[" + record("A", `v "int"`) + "," + record("B", `v "string"`) + "]", `{"v":"x"}`, "\x02\x02x"},
	{record("R", `a "long","default":null`), "{}", "error: default is invalid"},
	{`"float"`, "1e300", "error: range of float"},
	{`"long"`, "1.5", "error: not a whole number"},
	{decimal(4, 2), "1.234", "error: more than 2 decimal places"},
	{`"bytes"`, `"aGVsbG8="`, "hello"},
	{proto3 + "message M { int32 n = 1; }", `{"@type":"M","n":1}`, "\x00\x08\x01"},
}

func TestEncode(t *testing.T) {
	for _, c := range encodeCases {
		expect(t, c.value, write(c.schema, c.value), c.want)
	}
}

func FuzzDecode(f *testing.F) {
	for _, c := range decodeCases {
		f.Add(c.writer, c.reader, c.payload)
	}
	f.Fuzz(func(t *testing.T, writer, reader, payload string) {
		s, err := compile(writer)
		if r, _ := compile(reader); r != nil && err == nil {
			s, err = s.ReadAs(r)
		}
		if err != nil {
			return
		}
		var o Output
		for _, on := range []bool{false, true} {
			options := Options{MaxBytes: 4096, Convert: on, InlineNames: on, Typed: on}
			if s.Decode(&o, Frame{Payload: []byte(payload)}, options) == nil && (!json.Valid(o.JSON) || len(o.JSON) > options.MaxBytes) {
				t.Fatalf("decoded %q", o.JSON)
			}
		}
	})
}

// FuzzEncode checks that another Avro library reads whatever the encoder writes.
func FuzzEncode(f *testing.F) {
	for _, c := range encodeCases {
		f.Add(record("Root", "v "+c.schema), `{"v":`+c.value+"}")
	}
	f.Fuzz(func(t *testing.T, schema, value string) {
		s, _ := Compile(schema, false)
		other, _ := avro.Parse(schema)
		if s == nil || other == nil || other.Root().Type == "bytes" {
			return
		}
		if data, err := s.Encode([]byte(value)); err == nil {
			if rest, err := other.Decode(data[headerBytes:], new(any)); err != nil || len(rest) > 0 {
				t.Fatalf("wrote %x, of which %x remains: %v", data, rest, err)
			}
		}
	})
}

// FuzzScalars checks that strings and numbers have the text that encoding/json gives them.
func FuzzScalars(f *testing.F) {
	f.Add("<é\"\\\b\x01\x7f\u2028\ufffd", 1e-7, float32(1e21))
	f.Fuzz(func(t *testing.T, s string, double float64, single float32) {
		var want strings.Builder
		encoder := json.NewEncoder(&want)
		if encoder.SetEscapeHTML(false); encoder.Encode([]any{double, s, single}) != nil || !utf8.ValidString(s) {
			return
		}
		o := Output{options: Options{MaxBytes: math.MaxInt}}
		o.float(double, 64)
		o.raw(",")
		o.text([]byte(s))
		o.raw(",")
		o.float(float64(single), 32)
		expect(t, "JSON", "["+string(o.JSON)+"]\n", want.String())
	})
}

func TestAvroDecodesWithoutAllocating(t *testing.T) {
	s := must(compile(record("R", `z "string"`, "total "+decimal(9, 2), `at {"type":"long","logicalType":"timestamp-millis"}`, "a "+array(`"double"`))))
	frame, _ := Split(must(s.Encode([]byte(`{"z":"é","total":12.3,"at":5,"a":[1.5]}`))), nil)
	var o Output
	if n := testing.AllocsPerRun(10, func() { must(0, s.Decode(&o, frame, Options{MaxBytes: 1000})) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
