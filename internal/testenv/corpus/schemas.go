package corpus

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"
)

const generatedSchemas = 12 // for each format

// sample is a type with values in its binary form, and JSON values to encode.
type sample struct {
	schema       string
	binary, json []string
}

func (s sample) cases(format, name string) []Case {
	return []Case{
		{name: "read " + format + " " + name, topic: settings{"format": format}, schema: s.schema, rows: s.binary, showsValue: true},
		{name: "write " + format + " " + name, function: "encode", encodes: format, schema: s.schema, rows: s.json, showsValue: true},
	}
}

func double(f float64) string {
	return string(binary.LittleEndian.AppendUint64(nil, math.Float64bits(f)))
}
func avroLong(n int64) string    { return string(binary.AppendVarint(nil, n)) }
func avroString(s string) string { return avroLong(int64(len(s))) + s }

// avroRecord takes fields of the form "name type".
func avroRecord(name string, fields ...string) string {
	var list []string
	for _, field := range fields {
		name, of, _ := strings.Cut(field, " ")
		list = append(list, fmt.Sprintf(`{"name":%q,"type":%s}`, name, of))
	}
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(list, ","))
}

// avroScalars have ordinary values in the first two places, and unusual ones after those.
func avroScalars() []sample {
	logical := func(base, name string) string { return fmt.Sprintf(`{"type":%q,"logicalType":%q}`, base, name) }
	values, longs := strings.Fields, []string{avroLong(19844), avroLong(0), avroLong(-1), avroLong(1714557600123)}
	return []sample{
		{`"boolean"`, []string{"\x00", "\x01"}, values(`true false 1 "true"`)},
		{`"int"`, longs, values(`1 -7 1.0 1e2 1.5 "1" 2147483648`)},
		{`"long"`, longs, values(`9007199254740993 0 3.0 "12" null`)},
		{`"float"`, []string{"\xcd\xcc\xcc\x3d", "\x00\x00\x40\x40"}, values(`0.1 3 16777217 "Infinity" "1.5"`)},
		{`"double"`, []string{double(3), double(1e21), double(1e-7), double(math.Inf(-1))}, values(`3 0.1 9007199254740993 "-Infinity" "2.5"`)},
		{`"string"`, []string{avroString("<é>\n"), avroString(""), avroString("\u2028\x7f\b"), avroString("\xff")}, values(`"é" "" 1 null`)},
		{`"bytes"`, []string{avroString("river"), avroString(""), "river"}, values(`"cml2ZXI=" "" null "?"`)},
		{`{"type":"bytes","logicalType":"decimal","precision":6,"scale":2}`, []string{avroString("\x04\xd2"), avroString("\x9c")}, values(`12.34 -1 "1.5" 1.234 1e2 12345678`)},
		{logical("int", "date"), longs[:3], values(`"2024-05-01T00:00:00Z" 19844 "2024-05-01" "2024-05-01T23:00:00-02:00"`)},
		{logical("int", "time-millis"), longs[:2], values(`"09:30:00.5" 5 "09:30:00.0005"`)},
		{logical("long", "timestamp-millis"), longs, values(`"2024-05-01T12:00:00+02:00" 5 "2024-05-01T10:00:00.123456789Z" "2024-05-01"`)},
		{logical("long", "local-timestamp-micros"), longs, values(`"2024-05-01T10:00:00Z" 5 "2024-05-01T12:00:00+02:00"`)},
		{logical("string", "uuid"), []string{avroString(uuid), avroString(uuid), avroString(strings.ToUpper(uuid))}, []string{`"` + uuid + `"`, `"` + uuid + `"`, `"x"`}},
	}
}

const uuid = "0a1b2c3d-0000-4000-8000-00000000abcd"

func avroCases() (all []Case) {
	scalars, values := avroScalars(), strings.Fields
	for _, s := range append(avroScalars(),
		sample{`{"type":"enum","name":"E","symbols":["A","B"]}`, []string{"\x02", "\x04"}, values(`"B" "C" 1`)},
		sample{`{"type":"fixed","name":"F","size":2}`, []string{"ab"}, values(`"YWI=" "YQ=="`)},
		sample{`["null","int","long","string"]`, []string{"\x00", "\x04\x02"}, values(`null 1 4294967296 "1"`)},
		sample{`["float","double"]`, []string{"\x02" + double(3)}, values(`0.5 0.1 3`)},
		sample{`["double","long"]`, []string{"\x02\x06"}, values(`3 0.5 9007199254740993`)},
	) {
		all = append(all, s.cases("avro", s.schema)...)
	}
	twins := sample{"[" + avroRecord("In", `n "int"`) + "," + avroRecord("Out", `n "int"`) + "]", []string{"\x02\x02"}, values(`{"n":1} {"Out":{"n":1}}`)}
	all = append(all, twins.cases("avro", "twin records")...)
	r := seeded(3)
	for i := range generatedSchemas {
		z, a := r.nest(pick(r, scalars...)), r.nest(pick(r, scalars...))
		s := sample{schema: avroRecord("R", "z "+z.schema, "a "+a.schema), json: []string{`{"z":` + z.json[0] + "}"}}
		for k := range 2 {
			s.binary, s.json = append(s.binary, z.binary[k]+a.binary[k]), append(s.json, `{"a":`+a.json[k]+`,"z":`+z.json[k]+"}")
		}
		all = append(all, s.cases("avro", fmt.Sprint(i))...)
	}
	return all
}

// nest may put an Avro type into a union, an array or a map.
func (r random) nest(s sample) sample {
	return pick(r, s,
		sample{`["null",` + s.schema + "]", []string{"\x02" + s.binary[0], "\x00"}, []string{s.json[0], "null"}},
		sample{`{"type":"array","items":` + s.schema + "}", []string{"\x04" + s.binary[0] + s.binary[1] + "\x00", "\x00"}, []string{"[" + s.json[1] + "]", "null"}},
		sample{`{"type":"map","values":` + s.schema + "}", []string{"\x04\x02y" + s.binary[0] + "\x02x" + s.binary[1] + "\x00", "\x00"}, []string{`{"x":` + s.json[0] + "}", "{}"}})
}

func protobufCases() (all []Case) {
	type field struct {
		of           string
		wireType     byte
		binary, json string
	}
	const minusOne = "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"
	fields := []field{
		{"int32", 0, minusOne, "-1"}, {"uint64", 0, minusOne, `"18446744073709551615"`}, {"sint64", 0, "\x03", "1e2"}, {"optional bool", 0, "\x00", "false"},
		{"double", 1, double(3), `"Infinity"`}, {"float", 5, "\xcd\xcc\xcc\x3d", "0.1"}, {"string", 2, "\x03<é", `"é"`}, {"bytes", 2, "\x01\xff", `"_w"`},
		{"E", 0, "\x01", `"B"`}, {"E", 0, "\x09", "9"}, {"repeated int32", 2, "\x02\x01\x02", "[1,2]"}, {"map<int32,string>", 2, "\x05\x08\x01\x12\x01x", `{"10":"x","2":""}`},
		{"google.protobuf.Timestamp", 2, "\x02\x08\x05", `"2024-05-01T10:00:00.5Z"`}, {"google.protobuf.Int64Value", 2, "\x02\x08\x05", "5"},
	}
	r := seeded(4)
	for i := range generatedSchemas {
		var declared, data string
		var members []string
		for n := byte(1); n <= 3; n++ {
			f := pick(r, fields...)
			declared += fmt.Sprintf("%s f_%c = %d;", f.of, 'z'-n, n)
			data += string([]byte{n<<3 | f.wireType}) + f.binary
			members = append(members, fmt.Sprintf(`"f_%c":%s`, 'z'-n, f.json))
		}
		s := sample{
			`syntax = "proto3"; import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto"; enum E {A = 0; B = 1;} message M {` + declared + "}",
			[]string{"\x00" + data, "\x00\x78\x01", "\x00" + data[:len(data)-1]}, []string{"{" + strings.Join(members, ",") + "}", `{"fY":null}`, `{"other":1}`},
		}
		all = append(all, s.cases("protobuf", fmt.Sprint(i))...)
	}
	return all
}
