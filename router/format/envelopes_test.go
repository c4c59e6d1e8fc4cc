package format

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// change returns a Debezium event whose column c has the given Connect schema, if that is not empty.
func change(column, value string) router.Record {
	event := `{"after":{"c":` + value + `},"op":"c"}`
	if column != "" {
		event = `{"schema":{"type":"struct","fields":[{"field":"after","type":"struct","fields":[{"field":"c",` + column + `}]}]},"payload":` + event + `}`
	}
	return router.Record{Key: []byte(`{"id":1}`), Value: []byte(event)}
}

const (
	dateColumn    = `"name":"io.debezium.time.Date"`
	microsColumn  = `"name":"io.debezium.time.MicroTimestamp"`
	decimalColumn = `"name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`
)

var columns = []struct{ schema, raw, converted string }{
	{dateColumn, "19844", `"2024-05-01T00:00:00Z"`},
	{dateColumn, "null", "null"},
	{microsColumn, "-1", `"1969-12-31T23:59:59.999999Z"`},
	{`"name":"io.debezium.time.MicroTime"`, "-90000500000", `"-25:00:00.5"`},
	{decimalColumn, `"BNI="`, "12.34"},
	{decimalColumn, "12.34", "12.34"},
	{`"name":"io.debezium.data.VariableScaleDecimal"`, `{"scale":3,"value":"/w=="}`, "-0.001"},
	{`"type":"array","items":{` + decimalColumn + `}`, `["ZA==",null]`, "[1,null]"},
}

func TestDebeziumLogicalTypes(t *testing.T) {
	raw, convert := decoder(functions.Decoding{Format: "debezium"}, nil), decoder(functions.Decoding{Format: "debezium", LogicalTypes: "convert"}, nil)
	for _, c := range columns {
		expectDecoded(t, raw, change(c.schema, c.raw), `1 0 {"after":{"c":`+c.raw+"}")
		expectDecoded(t, convert, change(c.schema, c.raw), `1 0 {"after":{"c":`+c.converted+"}")
	}
	expectDecoded(t, convert, change("", `"BNI="`), "schemas.enable=true")
	r := change(`"type":"int32"`, "1")
	r.Key = []byte(`{"schema":{"type":"struct","fields":[{"field":"id",` + decimalColumn + `}]},"payload":{"id":"BNI="}}`)
	expectDecoded(t, raw, r, "BNI= 0")
	expectDecoded(t, convert, r, "12.34 0")

	isDouble := decoder(functions.Decoding{Format: "debezium", LogicalTypes: "convert", Key: "type(value.after.c) == double"}, nil)
	expectDecoded(t, isDouble, change(`"type":"double"`, "1"), "true 0")
	expectDecoded(t, isDouble, change(decimalColumn, `"ZA=="`), "true 0")
}

func TestDebeziumAvroLogicalTypes(t *testing.T) {
	row := avroRecord("Value", `at {"type":"int","connect.name":"io.debezium.time.Date"}`,
		"n "+avroRecord("io.debezium.data.VariableScaleDecimal", `scale "int"`, `value "bytes"`))
	r := servingText(avroRecord("my-db.Envelope", "after "+row, `op "string"`))
	for setting, want := range map[string]string{
		"":        `1 86400000 {"after":{"at":1,"n":{"scale":2,"value":"BNI="}}`,
		"convert": `1970-01-02T00:00:00Z 86400000 {"after":{"at":"1970-01-02T00:00:00Z","n":12.34}`,
	} {
		d := decoder(functions.Decoding{Format: "debezium", LogicalTypes: setting, EventTime: "value.after.at", Key: "value.after.at"}, r)
		expectDecoded(t, d, router.Record{Value: framed(1, "\x02\x04\x04\x04\xd2\x02c")}, want)
	}
}

func TestDebeziumEventTime(t *testing.T) {
	for _, c := range []struct{ schema, value, expression, want string }{
		{dateColumn, "19844", "%s", "1 1714521600000 "},
		{dateColumn, "19844", "timestamp(%s)", "1 1714521600000 "},
		{dateColumn, "19844", "%s * 86400000", "1 1714521600000 "},
		{dateColumn, "19844", "int(%s)", "does not look like Unix milliseconds"},
		{microsColumn, "1714557600123456", "%s", "1 1714557600123 "},
		{microsColumn, "1714557600123456", "%s / 1000", "1 1714557600123 "},
		{microsColumn, "1714557600123", "%s", "1 1714557600 "},
		{`"name":"io.debezium.time.MicroTime"`, "36000000000", "%s", "is not a timestamp"},
		{"", "19844", "%s", "does not look like Unix milliseconds"},
		{"", "157766400000000", "%s", "does not look like Unix milliseconds"},
		{"", "1714557600123", "%s", "1 1714557600123 "},
	} {
		d := decoder(functions.Decoding{Format: "debezium", EventTime: fmt.Sprintf(c.expression, "value.after.c"), Compatibility: functions.Release030}, nil)
		expectDecoded(t, d, change(c.schema, c.value), c.want)
	}
}

func TestDebeziumKeys(t *testing.T) {
	r := change("", "7")
	r.Key = []byte("Struct{id=1}")
	d := decoder(functions.Decoding{Format: "debezium"}, nil)
	expectDecoded(t, d, r, "Struct{id=1} 0")
	expectDecoded(t, decoder(functions.Decoding{Format: "debezium", Key: "value.after.c"}, nil), r, "7 0")
	expectDecoded(t, d, router.Record{Key: framed(1, "\x02"), Value: r.Value}, "set schemaRegistry")
	expectDecoded(t, d, router.Record{Value: []byte(`{"op":"t"}`)}, `add filter: value.op != "t"`)
}

const emptyEvent = `{"specversion":"1.0","id":"1","source":"/door","type":"opened","subject":"a","time":"1970-01-01T00:00:01Z"}`

func TestCloudEventWithoutData(t *testing.T) {
	d := decoder(functions.Decoding{Format: "cloudevents", Filter: "value == null"}, nil)
	structured := must(d.Decode(t.Context(), router.Record{Value: []byte(emptyEvent)}))
	for _, r := range []*router.Record{structured, must(d.Decode(t.Context(), router.Record{Headers: structured.Headers}))} {
		if r.Value == nil || len(r.Value) > 0 || string(r.Key) != "a" || r.Time != 1000 {
			t.Errorf("%+v", r)
		}
	}
	if r := must(d.Decode(t.Context(), router.Record{Key: []byte("a")})); r.Value != nil {
		t.Errorf("a tombstone became %q", r.Value)
	}
}

func FuzzEnvelopes(f *testing.F) {
	f.Add("", emptyEvent)
	for _, c := range columns {
		f.Add(`{"id":1}`, string(change(c.schema, c.raw).Value))
	}
	decoders := []*Decoder{
		decoder(functions.Decoding{Format: "debezium", LogicalTypes: "convert"}, nil),
		decoder(functions.Decoding{Format: "debezium", EventTime: "value.after.c"}, nil),
		decoder(functions.Decoding{Format: "cloudevents"}, nil),
	}
	f.Fuzz(func(t *testing.T, key, value string) {
		for _, d := range decoders {
			original := router.Record{Key: []byte(key), Value: []byte(value)}
			r, _ := d.Decode(t.Context(), original)
			if string(original.Key) != key || string(original.Value) != value {
				t.Fatal("the input changed, so a dead letter would be wrong")
			}
			if r != nil && (len(r.Key) == 0 || d.format.debezium != nil && !json.Valid(r.Value)) {
				t.Fatalf("key %q, value %q", r.Key, r.Value)
			}
		}
	})
}
