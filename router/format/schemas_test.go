package format

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/internal/registry"
)

// avroRecord takes each field as its name, a space, and its type with any attributes.
func avroRecord(name string, fields ...string) string {
	var list []string
	for _, f := range fields {
		name, rest, _ := strings.Cut(f, " ")
		list = append(list, fmt.Sprintf(`{"name":%q,"type":%s}`, name, rest))
	}
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(list, ","))
}

func framed(id byte, payload string) []byte { return append([]byte{0, 0, 0, 0, id}, payload...) }

// inProcess is a transport without sockets, so that it works with synctest.
type inProcess http.HandlerFunc

func (handle inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	handle(w, r)
	return w.Result(), nil
}

func (handle inProcess) open(cache *RegistryCache, username string) *Registry {
	transport := &cachingTransport{cache: cache, spec: functions.Registry{Username: username}, next: handle}
	return &Registry{must(registry.New("http://127.0.0.1", &http.Client{Transport: transport}, nil))}
}

// serving returns a registry that responds with the schema that find returns.
func serving(find func(*http.Request) sr.Schema) *Registry {
	return inProcess(func(w http.ResponseWriter, r *http.Request) {
		must(0, json.NewEncoder(w).Encode(sr.SubjectSchema{ID: 1, Schema: find(r)}))
	}).open(&RegistryCache{}, "")
}

func servingText(text string) *Registry {
	schema := sr.Schema{Schema: text}
	if strings.HasPrefix(text, "syntax") {
		schema.Type = sr.TypeProtobuf
	} else if strings.Contains(text, "properties") {
		schema.Type = sr.TypeJSON
	}
	return serving(func(*http.Request) sr.Schema { return schema })
}

// expectDecoded checks that "key time value headers", or else the error, contains want.
func expectDecoded(t *testing.T, d *Decoder, r router.Record, want string) {
	t.Helper()
	decoded, err := d.DecodeFrom(t.Context(), "bills", r)
	got := fmt.Sprint("error: ", err)
	if decoded != nil {
		got = fmt.Sprintf("%s %d %s %s", decoded.Key, decoded.Time, decoded.Value, decoded.Headers)
	}
	if !strings.Contains(got, want) {
		t.Errorf("%+v:\n got %s\nwant %s", d.topic.Decoding, got, want)
	}
}

func TestRecordNames(t *testing.T) {
	union := "[" + avroRecord("Deposit", `cents "long"`) + "," + avroRecord("Withdrawal", `cents "long"`) + "]"
	entry := avroRecord("bank.Entry", "event "+union)
	for _, c := range []struct{ schema, names, key, want string }{
		{union, "", "headers.weir_type", `Withdrawal 0 {"cents":5} [{weir_type Withdrawal}]`},
		{entry, "", `headers["weir_type/event"]`, `bank.Withdrawal 0 {"event":{"cents":5}} [{weir_type bank.Entry} {weir_type/event bank.Withdrawal}]`},
		{entry, "inline", `value.event["@type"]`, `bank.Withdrawal 0 {"@type":"bank.Entry","event":{"@type":"bank.Withdrawal","cents":5}}`},
	} {
		d := decoder(functions.Decoding{Format: "avro", RecordNames: c.names, Key: c.key}, servingText(c.schema))
		expectDecoded(t, d, router.Record{Value: framed(1, "\x02\x0a"), Headers: []router.Header{{Key: "weir_type/stale"}}}, c.want)
	}
}

func TestExpressionsSeeSchemaTypes(t *testing.T) {
	const ratio, value = "value.a / value.b == 0.75", `{"a":3,"b":4}`
	decimal := `{"type":"bytes","logicalType":"decimal","precision":38,"scale":%d}`
	for _, c := range []struct{ schema, value, key, want string }{
		{avroRecord("R", `a "double"`, `b ["null","float"]`), value, ratio, "true"},
		{avroRecord("R", `a ["long","double"]`, `b "int"`), value, "value.a / value.b", "0"},
		{avroRecord("R", "a "+fmt.Sprintf(decimal, 2), `b "double"`), value, ratio, "true"},
		{avroRecord("R", "a "+fmt.Sprintf(decimal, 0)), `{"a":89490200001234567891}`, "value.a", "89490200001234567891"},
		{avroRecord("R", "a "+fmt.Sprintf(decimal, 2)), `{"a":89490200001234567891}`, "string(value.a)", "89490200001234567891"},
		{avroRecord("R", `a "double"`, `b "double"`), `{"a":"Infinity","b":10000000}`, `value.a > value.b ? string(value.b) : ""`, "10000000"},
		{`syntax = "proto3"; import "google/protobuf/wrappers.proto"; message M { double a = 1; google.protobuf.FloatValue b = 2; }`, value, ratio, "true"},
		{`{"properties":{"a":{"$ref":"#/$defs/n"},"b":{"type":["null","number"]},"next":{"$ref":"#"}},"$defs":{"n":{"type":"number"}}}`, value, ratio, "true"},
	} {
		r := servingText(c.schema)
		data := must(must(r.client.Latest(t.Context(), "s", "", "")).Encode([]byte(c.value)))
		expectDecoded(t, decoder(functions.Decoding{Format: "json", Key: c.key}, r), router.Record{Value: data}, c.want+" 0 "+c.value)
	}
}

func TestSchemaIDsInHeaders(t *testing.T) {
	r := serving(func(r *http.Request) sr.Schema {
		if r.URL.Path == "/schemas/guids/30313233-3435-3637-3839-616263646566" {
			return sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; package p; message A {} message B { int32 n = 1; }`}
		}
		return sr.Schema{Schema: `"string"`}
	})
	headers := []router.Header{{Key: keySchemaHeader, Value: framed(1, "")}, {Key: valueSchemaHeader, Value: []byte("\x010123456789abcdef\x02\x02")}}
	for _, c := range []struct{ format, value, want string }{
		{"protobuf", "\x08\x05", `k 0 {"n":5} [{weir_type p.B}]`},
		{"protobuf", "", `k 0 {"n":0}`},
		{"json", `{"copied":1}`, `k 0 {"copied":1}`},
	} {
		d := decoder(functions.Decoding{Format: c.format, KeyFormat: "avro"}, r)
		expectDecoded(t, d, router.Record{Key: []byte("\x02k"), Value: []byte(c.value), Headers: headers}, c.want)
	}
}

func TestRegistryContexts(t *testing.T) {
	fake := srfake.New()
	defer fake.Close()
	bill := sr.Schema{Schema: `"Bill"`, References: []sr.SchemaReference{{Name: "Bill", Subject: "shared", Version: 1}}}
	fake.SeedSchema("shared", 1, 1, sr.Schema{Schema: avroRecord("Bill", `tax "int"`, `net "int"`)})
	fake.SeedSchema("other-value", 1, 2, bill)
	fake.SeedSchema(":.prod:shared", 1, 1, sr.Schema{Schema: avroRecord("Bill", `net "int"`, `tax "int"`)})
	fake.SeedSchema(":.prod:bills-value", 1, 2, bill)
	r := must(OpenRegistry(RegistryConfig{Spec: functions.Registry{URL: fake.URL()}}))

	const value = `{"net":1,"tax":2}`
	record := router.EgressRecord{Topic: []byte("bills"), Value: []byte(value)}
	spec := &functions.Egress{Topics: []string{"bills"}, Encoding: functions.Encoding{Format: "avro", Subject: ":.prod:bills-value"}}
	if must(0, must(r.Encoder(t.Context(), spec))(&record)); string(record.Value) != string(framed(2, "\x02\x04")) {
		t.Errorf("wrote %x", record.Value)
	}
	settings := functions.Decoding{Format: "avro", Key: "1"}
	expectDecoded(t, decoder(settings, r), router.Record{Value: record.Value}, value)

	// Schema 1 is not in the topic's subject, so only the URL tells its context.
	r = must(OpenRegistry(RegistryConfig{Spec: functions.Registry{URL: fake.URL() + "/contexts/.prod"}}))
	expectDecoded(t, decoder(settings, r), router.Record{Value: framed(1, "\x02\x04")}, value)
}

func TestReferences(t *testing.T) {
	for _, c := range []struct {
		count, padding int
		want           string
	}{{3, 0, "1 0 7"}, {1000, 0, "more than 256 references"}, {1000, 1 << 20, "more than 2097152 bytes"}} {
		requests := 0
		r := serving(func(r *http.Request) (s sr.Schema) {
			if requests++; requests > 1 && r.FormValue("deleted") != "true" {
				t.Errorf("%s would not find a soft-deleted version", r.URL)
			}
			if s.Schema = `"int"` + strings.Repeat(" ", c.padding); requests < c.count {
				s.References = []sr.SchemaReference{{Name: fmt.Sprint(requests), Subject: "s", Version: requests}}
			}
			return s
		})
		expectDecoded(t, decoder(functions.Decoding{Format: "avro", Key: "1"}, r), router.Record{Value: framed(1, "\x0e")}, c.want)
	}
}

func TestReaderSchemas(t *testing.T) {
	latest := avroRecord("Order", `sku "string"`, `qty "int","default":1`)
	r := serving(func(r *http.Request) sr.Schema {
		if r.URL.Path == "/schemas/ids/7" {
			return sr.Schema{Schema: avroRecord("Order", `sku "string"`)}
		}
		return sr.Schema{Schema: latest}
	})
	for _, d := range []functions.Decoding{{ReaderSchema: latest}, {ReaderSubject: "orders-value"}} {
		d.Format, d.Key = "avro", "value.qty"
		expectDecoded(t, decoder(d, r), router.Record{Value: framed(7, "\x02a")}, `1 0 {"qty":1,"sku":"a"}`)
	}
	for want, d := range map[string]functions.Decoding{
		"readerSchema: cannot compile":    {Format: "avro", ReaderSchema: "order.avsc"},
		"readerSchema is also set":        {Format: "avro", ReaderSchema: latest, ReaderSubject: "s"},
		"readerSubject: the records have": {Format: "text", ReaderSubject: "s"},
		`logicalTypes: "yes"`:             {Format: "debezium", LogicalTypes: "yes"},
	} {
		in := functions.Ingress{Registry: &functions.Registry{}, Topics: []functions.IngressTopic{{Decoding: d}}}
		if err := Check(&functions.Job{Ingresses: []functions.Ingress{in}}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func servingProtobuf(text string) *Registry {
	return serving(func(*http.Request) sr.Schema { return sr.Schema{Type: sr.TypeProtobuf, Schema: text} })
}

func TestAProtobufReaderSchemaNeverChangesAValue(t *testing.T) {
	const schema = `syntax = "proto3"; message A { repeated B b = 1; } message B { %s n = 1; }`
	r := servingProtobuf(fmt.Sprintf(schema, "uint32"))
	for kind, want := range map[string]string{"uint64": `{"n":7}`, "sint32": "written as uint32", "float": "written as uint32"} {
		d := decoder(functions.Decoding{Format: "protobuf", Key: `"k"`, ReaderSchema: fmt.Sprintf(schema, kind)}, r)
		expectDecoded(t, d, router.Record{Value: framed(1, "\x00\x0a\x02\x08\x07")}, want)
	}
}

func TestAMessageIndexNeverSelectsAMapEntry(t *testing.T) {
	r := servingProtobuf(`syntax = "proto3"; message A { map<int64, double> m = 1; message In { sint64 c = 1; } }`)
	for _, index := range []string{"\x04\x00\x00", "\x04\x00\x02"} {
		d := decoder(functions.Decoding{Format: "protobuf", Key: `"k"`}, r)
		expectDecoded(t, d, router.Record{Value: framed(1, index+"\x08\x07")}, `{"c":-4}`)
	}
}

func TestRateLimitedRegistry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limited, refusals, cache := false, 0, &RegistryCache{}
		server := inProcess(func(w http.ResponseWriter, _ *http.Request) {
			if limited {
				refusals++
				w.Header().Set("Retry-After", "30")
				w.WriteHeader(http.StatusTooManyRequests)
				return
			}
			fmt.Fprint(w, `{"id":1,"schema":"\"int\""}`)
		})
		start := func(user, topic string) error {
			_, err := server.open(cache, user).Encoder(t.Context(), &functions.Egress{Topics: []string{topic}})
			return err
		}
		must(0, start("ann", "known"))
		limited = true
		for range 30 {
			if known, other := start("ann", "known"), start("ann", "other"); known != nil || !errors.Is(other, ErrUnavailable) || refusals != 1 {
				t.Fatalf("known subject: %v; other subject: %v; %d requests", known, other, refusals)
			}
			time.Sleep(time.Second)
		}
		if start("bob", "known") == nil {
			t.Error("a response was shared with other credentials")
		}
		limited = false
		must(0, start("ann", "other"))
	})
}

func TestCachesAreBounded(t *testing.T) {
	responses, body := &RegistryCache{}, make([]byte, 1<<20)
	d := decoder(functions.Decoding{Format: "avro"}, servingText(""))
	large := must(registry.Compile(`"int"`+strings.Repeat(" ", 1<<20), false))
	for i := range 100 {
		responses.put(digestOf(i), cacheEntry{status: http.StatusOK, body: body})
		d.format.schemas.add(&lookup{key: schemaKey{topic: fmt.Sprint(i)}, schema: large})
		if len(responses.entries) > 32 || len(d.format.schemas.known) > 9 {
			t.Fatalf("%d responses and %d schemas", len(responses.entries), len(d.format.schemas.known))
		}
	}
}

// oneFetch is an ingress that has a single fetch.
type oneFetch struct {
	router.Ingress
	fetch *router.Fetch
}

func (*oneFetch) Run(context.Context) error { return nil }
func (*oneFetch) Ready() <-chan struct{}    { return nil }

func (o *oneFetch) Poll(int) (fetch *router.Fetch) {
	fetch, o.fetch = o.fetch, nil
	return fetch
}

func runAvroIngress(t *testing.T, r *Registry, values ...[]byte) *ingress {
	fetch := &router.Fetch{Next: router.Position{Offset: int64(len(values))}}
	for i, value := range values {
		fetch.Records = append(fetch.Records, router.Record{Key: []byte("k"), Value: value, Offset: int64(i)})
	}
	spec := &functions.Ingress{Topics: []functions.IngressTopic{{Decoding: functions.Decoding{Format: "avro"}}}}
	in := must(Wrap(spec, r, slog.New(slog.DiscardHandler), func() (router.Ingress, error) { return &oneFetch{fetch: fetch}, nil }))
	go func() { must(0, in.Run(t.Context())) }()
	return in.(*ingress)
}

func awaitFetch(in router.Ingress) *router.Fetch {
	for {
		if fetch := in.Poll(1000); fetch != nil {
			return fetch
		}
		<-in.Ready()
	}
}

func TestBrokenSchemaPausesIngress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		repaired := time.Now().Add(time.Minute)
		in := runAvroIngress(t, serving(func(r *http.Request) sr.Schema {
			if r.URL.Path == "/schemas/ids/2" && time.Now().Before(repaired) {
				return sr.Schema{Schema: `"Missing"`}
			}
			return sr.Schema{Schema: `"int"`}
		}), framed(1, "\x02"), framed(1, ""), framed(2, "\x04"))
		for range 3 {
			if fetch := in.Poll(10); fetch != nil {
				t.Fatalf("consumed %+v", fetch)
			}
			synctest.Wait()
		}
		if cause := in.Delay(); !strings.Contains(cause, `is paused: schema 2: cannot compile the AVRO schema: type "Missing"`) {
			t.Errorf("cause: %q", cause)
		}
		f := awaitFetch(in)
		if len(f.Records) != 2 || len(f.Rejected) != 1 || string(f.Records[0].Value)+string(f.Records[1].Value) != "12" || in.Delay() != "" {
			t.Errorf("fetch %+v, cause %q", f, in.Delay())
		}
	})
}

func TestExpandingFetchIsSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var values [][]byte
		for range 40 {
			values = append(values, framed(1, "\x00"))
		}
		in := runAvroIngress(t, servingText(`{"type":"enum","name":"E","symbols":["`+strings.Repeat("x", 1<<19)+`"]}`), values...)
		for next := int64(0); next < 40; {
			f := awaitFetch(in)
			if n := int64(len(f.Records)); n > 17 || f.Records[0].Offset != next || f.Next.Offset != next+n {
				t.Fatalf("after offset %d: %d records from %d to %d", next, n, f.Records[0].Offset, f.Next.Offset)
			}
			next = f.Next.Offset
		}
	})
}
