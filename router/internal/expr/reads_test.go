package expr

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/router"
)

func TestMentionedFieldsGiveTheResultOfTheWholeValue(t *testing.T) {
	parts := strings.Fields(`1 1.5 "b" null [] [1,{"b":1}] {} {"b":1,"c":2} {"b":{"c":"x"}}`)
	for _, source := range []string{
		"size(value)", "size(value.a) + int(value.a.b)", "value.a.exists(x, x == value.b)", "value.a.exists(value, value.b == 1)",
		"has(value.a.b.c)", "value.a == value.b", "value.a[value.b]", "value.?a.?b.orValue(7)", `value["a"].b.c`, "value.a[1].b",
		"value.b in value.a", `{"k": value.a}.k.b`, "[1].exists(value, .value.b == value)", "value.missing", "double(value.a) / 2",
	} {
		var s Scope
		e := compile(t, &s, source, Key)
		for _, a := range parts {
			for _, b := range parts {
				r := &router.Record{Value: fmt.Appendf(nil, `{"a":%s,"b":%s,"c":0}`, a, b)}
				got := fmt.Sprint(s.Load(r)) + fmt.Sprint(e.interpret())
				s.picked, s.variables = false, nil
				if want := "<nil>" + fmt.Sprint(e.interpret()); got != want {
					t.Errorf("%s on %s: got %s, want %s", source, r.Value, got, want)
				}
			}
		}
	}
}

func BenchmarkFunctions(b *testing.B) {
	r := &router.Record{Value: []byte(`{"id":"cd613e30-d8f1-6adf-91b7-584a2265b1f5","card":"Card-00782","merchant":"shop-1033","cents":33432,` +
		`"at":"2026-03-01T00:00:00+01:00","lat":52.32674,"lon":9.77796,"properties":{"plan":"pro","seats":7,"trial":false,"tags":["a","b"]}}`)}
	for _, source := range []string{`value.card.lowerAscii()`, `value.merchant.matches("^shop-1")`, `"a" in value.properties.tags`} {
		var s Scope
		e := compile(b, &s, source, Key)
		for _, whole := range []bool{false, true} {
			b.Run(fmt.Sprint(source, "/whole=", whole), func(b *testing.B) {
				for b.Loop() {
					err := s.Load(r)
					s.picked = !whole
					if _, failure := e.eval(); err != nil || failure != nil {
						b.Fatal(err, failure)
					}
				}
			})
		}
	}
}
