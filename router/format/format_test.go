package format

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

var registryURL = flag.String("registry", "", "URL of a real Schema Registry to use instead of a fake")

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func decoder(d functions.Decoding, r *Registry) *Decoder {
	return must(NewDecoder(&functions.IngressTopic{Decoding: d}, functions.Invalid{MaxBytes: 1 << 20}, r))
}

// The payloads were written by fastavro and by Google's Python library.
func TestRegistryFormatsRoundTrip(t *testing.T) {
	url := *registryURL
	if url == "" {
		fake := srfake.New()
		defer fake.Close()
		url = fake.URL()
	}
	r := must(OpenRegistry(RegistryConfig{Spec: functions.Registry{URL: url}}))
	for _, c := range []struct{ format, file, message, value, payload string }{
		{"avro", "order.avsc", "",
			`{"at":"2026-01-01T00:00:00Z","customer":{"name":"José"},"id":9007199254740993,"note":null,"payer":{"name":"bob"},` +
				`"slot":"09:30:00","status":"PAID","tags":{"a":1},"token":"/wA=","total":12.34,"weights":[1.5,"Infinity"]}`,
			"82808080808080200a4a6f73c3a90406626f62020404d202808082e288d2a30680e7ce20020204ff00000402000000000000f83f02000000000000f07f00020261020200"},
		{"protobuf", "order.proto", "shop.Order",
			`{"at":"2026-01-01T00:00:00Z","customer":{"name":"José"},"id":9007199254740993,"item_count":0,` +
				`"status":"PAID","tags":{"a":1},"token":"/wA=","weights":[1.5,"Infinity"]}`,
			"020208818080808080801012070a054a6f73c3a91a060880f2d6ca0620012a02ff003210000000000000f83f000000000000f07f3a050a01611001"},
	} {
		d := decoder(functions.Decoding{Format: c.format, Key: "value.id"}, r)
		for _, schema := range []string{string(must(os.ReadFile("testdata/" + c.file))), ""} {
			spec := &functions.Egress{Topics: []string{c.format}, Encoding: functions.Encoding{Format: c.format, Schema: schema, Message: c.message}}
			record := router.EgressRecord{Topic: []byte(c.format), Value: []byte(c.value)}
			must(0, must(r.Encoder(t.Context(), spec))(&record))
			data := record.Value
			got := must(d.Decode(t.Context(), router.Record{Value: data}))
			if hex.EncodeToString(data[5:]) != c.payload || string(got.Value) != c.value || string(got.Key) != "9007199254740993" {
				t.Errorf("%s: wrote %x, read %s with key %s", c.format, data, got.Value, got.Key)
			}
		}
		if _, err := d.Decode(t.Context(), router.Record{Value: []byte{0, 0, 9, 9, 9}}); err == nil || errors.Is(err, ErrUnavailable) {
			t.Errorf("unknown schema: %v", err)
		}
	}
}

func TestWrongRegistryURLIsAnOutage(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	d := decoder(functions.Decoding{Format: "avro"}, must(OpenRegistry(RegistryConfig{Spec: functions.Registry{URL: server.URL}})))
	if _, err := d.Decode(t.Context(), router.Record{Value: []byte{0, 0, 0, 0, 1}}); !errors.Is(err, ErrUnavailable) {
		t.Fatal(err)
	}
}

// The files are the output of Debezium 3.7.1 for PostgreSQL 15.
func TestDebezium(t *testing.T) {
	for _, file := range []string{"debezium.jsonl", "debezium-schemas.jsonl"} {
		d, got := decoder(functions.Decoding{Format: "debezium", Key: "value.op + key"}, nil), ""
		for line := range bytes.Lines(must(os.ReadFile("testdata/" + file))) {
			var r struct{ Key, Value json.RawMessage }
			if must(0, json.Unmarshal(line, &r)); string(r.Value) == "null" {
				r.Value = nil
			}
			if event := must(d.Decode(t.Context(), router.Record{Key: r.Key, Value: r.Value})); event != nil {
				got += string(event.Key) + " "
			}
		}
		if got != `r1 c9007199254740993 u1 d1 c{"line":2,"order_id":7} ` {
			t.Errorf("%s: %s", file, got)
		}
	}
}

func TestCloudEvents(t *testing.T) {
	d := decoder(functions.Decoding{Format: "cloudevents", Filter: `headers.ce_type == "paid"`}, nil)
	r := &router.Record{Value: []byte(`{"id":"1","source":"/","type":"paid","subject":"ann","time":"2026-01-01T00:00:00Z","specversion":"1.0","data":{"n":1}}`)}
	for _, mode := range []string{"structured", "binary"} {
		r = must(d.Decode(t.Context(), router.Record{Value: r.Value, Headers: r.Headers}))
		if string(r.Key) != "ann" || string(r.Value) != `{"n":1}` || r.Time != 1767225600000 {
			t.Errorf("%s: %+v", mode, r)
		}
	}
}
