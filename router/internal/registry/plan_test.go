package registry

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/testenv/capped"
)

var planFields = strings.Split(`int32|int64|uint32|uint64|sint32|sint64|fixed32|fixed64|sfixed32|sfixed64|float|double|bool|string|bytes|E|M|`+
	`g.Timestamp|g.Duration|g.Value|g.Struct|g.ListValue|g.NullValue|g.Int64Value|g.StringValue|g.Empty|g.Any|`+
	`map<string,double>|map<sint32,M>|map<uint64,E>|map<bool,string>|map<string,g.Value>`, "|")

// planSchema returns a message whose fields f_0, f_1 and so on have the types in planFields,
// starting at shift.
func planSchema(syntax, label string, shift int) *Schema {
	text := fmt.Sprintf("syntax = %q;", syntax)
	for file := range strings.FieldsSeq("timestamp duration struct wrappers empty any") {
		text += `import "google/protobuf/` + file + `.proto";`
	}
	text += "message M { oneof o { int32 a = 1; string b = 2; }"
	for i := range planFields {
		kind := strings.ReplaceAll(planFields[(i+shift)%len(planFields)], "g.", "google.protobuf.")
		if !strings.HasPrefix(kind, "map") {
			kind = label + " " + kind
		}
		text += fmt.Sprintf("%s f_%d = %d;", kind, i, i+3)
	}
	return must(compile(text + "} enum E { option allow_alias = true; A = 0; B = 1; C = 1; N = -1; }"))
}

var planValues = strings.Fields(`0 -0 1 -1 1.5 1e2 1e39 2147483648 -2147483649 18446744073709551615 true false null "" "7" "07" "+7" "-0" "C" "N" "NaN"
	"eA==" "eA" "-_-_" "é\n\/\ud83d\ude00" "\ud83d" "1.5s" "2026-01-02T03:04:05.12+01:00" "1970-01-01T00:00:00Z" "2026-01-02T03:04:05.1234567891Z"
	"0000-01-01T00:00:00Z" {} [] {"a":1,"b":"x"} {"a":0,"b":null,"f0":1} {"b":1,"a":2} {"a":1,"a":2} {"10":{},"9":{},"-1":{},"-20":{}} {"10":1,"9":"A"}
	{"true":"x"} {"@type":"x/M","a":1} {"a":"NaN"} "` + strings.Repeat("long", 40) + `"`)

func planCodecs() (codecs []*protobufCodec) {
	plain, repeated := planSchema("proto3", "", 0), planSchema("proto3", "repeated", 0)
	for _, s := range []*Schema{
		plain, repeated, planSchema("proto3", "optional", 0), planSchema("proto2", "optional", 0), planSchema("proto2", "repeated", 0),
		must(plain.ReadAs(repeated)), must(repeated.ReadAs(plain)), must(plain.ReadAs(planSchema("proto3", "", 1))),
		must(compile(`syntax = "proto2"; message M { required int32 f_0 = 3; optional M f_16 = 19; }`)),
	} {
		codecs = append(codecs, s.codec.(*protobufCodec))
	}
	return codecs
}

// compareDecoders returns the number of plans that handled the payload.
func compareDecoders(t *testing.T, codecs []*protobufCodec, payload []byte) (planned int) {
	for i, c := range codecs {
		var got, want Output
		options := Options{MaxBytes: 1 << 20, InlineNames: i%2 == 0, Typed: i%3 == 0}
		got.reset(options, len(payload))
		want.reset(options, len(payload))
		if m := c.file.Messages().Get(0); c.decodeByPlan(&got, m, payload) {
			planned++
			c.decodeByLibrary(&want, m, payload)
			if want.err != nil || !reflect.DeepEqual([]any{got.JSON, got.Names, got.Type, got.WholeDoubles}, []any{want.JSON, want.Names, want.Type, want.WholeDoubles}) {
				t.Fatalf("schema %d, %x: got %s, want %s, %v", i, payload, got.JSON, want.JSON, want.err)
			}
		}
	}
	return planned
}

// compareEncoders returns the payloads that the library writes.
func compareEncoders(t *testing.T, codecs []*protobufCodec, value []byte) (payloads [][]byte) {
	for i, c := range codecs {
		if c.readers != nil {
			continue
		}
		want, err := c.appendMessage(nil, c.output, c.withoutName(value))
		if got, ok := c.appendByPlan(nil, value); ok && (err != nil || !bytes.Equal(got, want)) {
			t.Fatalf("schema %d, %s: got %x, want %x, %v", i, value, got, want, err)
		}
		if err == nil {
			payloads = append(payloads, want)
		}
	}
	return payloads
}

func TestProtobufPlanAgreesWithLibrary(t *testing.T) {
	codecs, random, planned := planCodecs(), rand.New(rand.NewPCG(1, 2)), 0
	var payloads [][]byte
	for i := range planFields {
		for _, v := range planValues {
			for _, form := range []string{`{"f_%d":%s}`, `{"a":1, "f%d" : [%s,%[2]s]}`} {
				payloads = append(payloads, compareEncoders(t, codecs, fmt.Appendf(nil, form, i, v))...)
			}
		}
	}
	for _, p := range payloads {
		planned += compareDecoders(t, codecs, p)
		if p = append(bytes.Clone(p), payloads[random.IntN(len(payloads))]...); len(p) > 0 {
			p[random.IntN(len(p))] ^= 1 << random.IntN(12)
			compareDecoders(t, codecs, p)
		}
	}
	if all := len(payloads) * len(codecs); planned < all/3 {
		t.Errorf("plans handled only %d of %d payloads", planned, all)
	}
}

func FuzzProtobufPlan(f *testing.F) {
	codecs := planCodecs()
	for i := range planFields {
		for _, v := range planValues {
			value := fmt.Appendf(nil, `{"f%d":%s}`, i, v)
			if payload, ok := codecs[0].appendByPlan(nil, value); ok {
				f.Add(value, payload)
			}
		}
	}
	f.Fuzz(func(t *testing.T, value, payload []byte) {
		compareEncoders(t, codecs, value)
		compareDecoders(t, codecs, payload)
	})
}

func generic(v *token) any {
	elements, members := []any{}, object{}
	for m := v.first; m != nil; m = m.next {
		members[m.name] = generic(m)
		elements = append(elements, members[m.name])
	}
	return []any{nil, v.text == "true", json.Number(v.text), v.text, elements, members}[v.kind]
}

func FuzzTokenizer(f *testing.F) {
	f.Add([]byte(" [" + strings.Join(planValues, " , ") + ",\"\xff\\\"\\\\\"] "))
	var reused tokenizer
	f.Fuzz(func(t *testing.T, text []byte) {
		want, wantErr := parseJSON(text)
		if got, err := reused.parse(text); (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(generic(got), want) {
			t.Fatalf("%q: got %v, %v; want %v, %v", text, got, err, want, wantErr)
		}
	})
}

func TestShortDecimals(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 50_000 {
		f, o := float64(int64(random.Uint64())>>random.IntN(64))/math.Pow10(random.IntN(9)), Output{}
		o.float(f, 64)
		expect(t, "double", string(o.JSON), string(must(json.Marshal(f))))
	}
}

const payment = `{"id":"cd613e30-d8f1-6adf-91b7-584a2265b1f5","card":"card-00782","merchant":"shop-1033","at":"2026-03-01T00:00:00+01:00",` +
	`"request":"POST /v2/cart/123646/pay?src=mail&lang=de HTTP/1.1 200","cents":33432,"lat":52.32674,"lon":9.77796}`

var paymentSchemas = [][2]string{
	{"avro", record("Payment", `id "string"`, `card "string"`, `merchant "string"`, `at "string"`, `request "string"`, `cents "long"`, `lat "double"`, `lon "double"`)},
	{"protobuf", proto3 + "message Payment { string id = 1; string card = 2; string merchant = 3; string at = 4; string request = 5; int64 cents = 6; double lat = 7; double lon = 8; }"},
}

func TestCodecsAllocateOnlyTheEncodedRecord(t *testing.T) {
	for _, schema := range paymentSchemas {
		s, value, o := must(compile(schema[1])), []byte(payment), new(Output)
		n := testing.AllocsPerRun(200, func() {
			frame, _ := Split(must(s.Encode(value)), nil)
			must(0, s.Decode(o, frame, Options{MaxBytes: 1000}))
		})
		if n > 1 && !capped.Race() { // sync.Pool then drops items at random
			t.Errorf("%s: %v allocations", schema[0], n)
		}
	}
}

func BenchmarkCodec(b *testing.B) {
	for _, schema := range paymentSchemas {
		s, value, o := must(Compile(schema[1], schema[0] == "protobuf")), []byte(payment), new(Output)
		frame, _ := Split(must(s.Encode(value)), nil)
		b.Run(schema[0]+"/decode", func(b *testing.B) {
			for b.Loop() {
				must(0, s.Decode(o, frame, Options{MaxBytes: 1000}))
			}
		})
		b.Run(schema[0]+"/encode", func(b *testing.B) {
			for b.Loop() {
				must(s.Encode(value))
			}
		})
	}
}
