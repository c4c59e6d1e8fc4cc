package expr

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/router"
)

func compile(t testing.TB, s *Scope, source string, want Result) *Expr {
	t.Helper()
	e, err := s.Compile(source, want)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func FuzzFastPathAgreesWithCEL(f *testing.F) {
	sources := []string{
		"value", "value.a", `value["a"].b`, "has(value.a)", "has(value.a.b)", "!value.a", "value.a ? value.b : 1",
		"string(value.a)", "int(value.a)", `value.a in [1, 7]`, `value.a in ["x", value.b]`, "value.a.startsWith(value.b)",
		"value.a.endsWith(value.b)", "value.a.contains(value.b)", `key + "/" + headers.h + string(value.a)`, "has(headers.x)",
		"value.a.lowerAscii()", "value.a.upperAscii().trim()", "size(value.a)", "value.a.substring(value.b)", "value.a.indexOf(value.b)",
		`value.a.replace("x", value.b)`, `value.a.matches("^x")`, "value.a.matches(value.b)", "timestamp(value.a) == value.b", "int(timestamp(value.a))",
	}
	for op := range strings.FieldsSeq("== != < <= > >= + - * / % && ||") {
		sources = append(sources, "value.a "+op+" value.b")
	}
	var s Scope
	var all []*Expr
	for _, source := range sources {
		e := compile(f, &s, source, Key)
		if all = append(all, e); e.fast == nil {
			f.Fatalf("%s has no fast path", source)
		}
	}
	scalars := strings.Fields(`0 -0 1 -1 7 -7 1.0 1.5 1e2 1E999 9007199254740993 9007199254740992.0 9223372036854775807
		-9223372036854775808 18446744073709551615 "" "x" "xy" "7" "é" "\u0078" true false null [1] {"b":2}` + " \"\xff\"")
	for _, a := range scalars {
		for _, b := range scalars {
			f.Add(fmt.Appendf(nil, `{"a":%s, "b" : %s}`, a, b))
		}
	}
	for input := range strings.FieldsSeq(`{} 5 {"a":{"b":1},"a":{}} {"a":1,"\u0061":2} {"a":1}x {"a":1,} {"a" {"a":01} {"é":1,"a":2}`) {
		f.Add([]byte(input))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		headers := []router.Header{{Key: "h", Value: []byte("first")}, {Key: "h", Value: []byte("last")}}
		err := s.Load(&router.Record{Key: []byte("k"), Value: append([]byte{}, input...), Headers: headers})
		if (err == nil) != json.Valid(input) {
			t.Fatalf("Load(%q) = %v", input, err)
		}
		for _, e := range all {
			got, gotErr := e.eval()
			picked := s.picked
			s.picked = false // parse the whole value
			want, wantErr := e.interpret()
			if s.picked = picked; got != want || (gotErr == nil) != (wantErr == nil) {
				t.Errorf("%s on %s = %v, %v; CEL returns %v, %v", e, input, got, gotErr, want, wantErr)
			}
		}
	})
}

func TestEvaluationCostIsLimited(t *testing.T) {
	var s Scope
	e := compile(t, &s, "value.all(a, value.all(b, value.all(c, a == c)))", Condition)
	if err := s.Load(&router.Record{Value: []byte("[" + strings.Repeat("1,", 200) + "1]")}); err != nil {
		t.Fatal(err)
	}
	if _, err := e.Bool(); err == nil || !strings.Contains(err.Error(), "cost limit") {
		t.Fatalf("got %v, want the cost limit", err)
	}
}

// routeBid returns a function that filters, keys and timestamps a Nexmark bid.
func routeBid(t testing.TB, fast bool) func() {
	var s Scope
	filter := compile(t, &s, "has(value.Bid) && value.Bid.auction % 123 == 0", Condition)
	key, at := compile(t, &s, "value.Bid.auction", Key), compile(t, &s, "value.Bid.date_time", Time)
	if !fast {
		filter.fast, key.fast, at.fast = nil, nil, nil
	}
	record := &router.Record{Value: []byte(`{"Bid":{"auction":1230,"bidder":1001,"price":73134520,"channel":"channel-7568",` +
		`"url":"https://example.com/rswp/bsu/_gzj/item.htm?query=1&channel_id=163053568","date_time":1767225600000,` +
		`"extra":"` + strings.Repeat("x", 60) + `"}}`)}
	var b []byte
	return func() {
		err := s.Load(record)
		keep, _ := filter.Bool()
		b, _ = key.AppendKey(b[:0])
		if millis, _ := at.Time(); err != nil || !keep || string(b) != "1230" || millis != 1767225600000 {
			t.Fatal(err, keep, b, millis)
		}
	}
}

func TestFastPathDoesNotAllocate(t *testing.T) {
	if n := testing.AllocsPerRun(100, routeBid(t, true)); n != 0 {
		t.Fatalf("%v allocations per record", n)
	}
}

func BenchmarkEval(b *testing.B) {
	for _, name := range []string{"fast", "cel"} {
		b.Run(name, func(b *testing.B) {
			route := routeBid(b, name == "fast")
			for b.Loop() {
				route()
			}
		})
	}
}
