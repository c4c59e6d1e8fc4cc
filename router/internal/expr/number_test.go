package expr

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// keyOf returns the result of an expression as a key, or "error: " and the cause.
func keyOf(s *Scope, source, input string, fast bool) string {
	e, err := s.Compile(source, Key)
	if err == nil {
		err = s.Load(&router.Record{Value: []byte(input)})
	}
	var key []byte
	if s.picked = s.picked && fast; err == nil {
		key, err = e.AppendKey(nil)
	}
	if err != nil {
		return "error: " + err.Error()
	}
	return string(key)
}

// expectKeys checks both evaluators. An expected text that starts with "!" is part of an error.
func expectKeys(t *testing.T, schema *Type, input string, cases map[string]string) {
	t.Helper()
	for source, want := range cases {
		for _, fast := range []bool{true, false} {
			got := keyOf(&Scope{Type: schema}, source, input, fast)
			if cause, fails := strings.CutPrefix(want, "!"); fails && !strings.Contains(got, cause) || !fails && got != want {
				t.Errorf("%s (fast path: %t) = %s, want %s", source, fast, got, want)
			}
		}
	}
}

func TestSchemaDecidesTheTypeOfANumber(t *testing.T) {
	cases := map[string]string{
		"value.a / value.b >= 0.5": "true", "string(value.a / 4)": "0.75", "value.i / 4": "0",
		"string(value.i * 0.5)": "1.5", "size(value.l) * 0.5 == 1": "true", "string(value.half * 3)": "1.5",
		"type(value.a) == double": "true", "type(-value.a + 1) == double": "true",
		"value.l.all(x, x / 4 > 0.2)": "true", "value.?a.orValue(0) / 4 == 0.75": "true",
		"value.a": "3", "value.a % 2": "1", "string(value.a * 1000000)": "3000000", "value.a in [3, 5]": "true",
		"[1, 2] == value.l": "true", "[0, 1, 2, 7][value.a]": "7", `{3: "x"}[value.a]`: "x", "value.a in {3: 1}": "true",
		`"abcde".substring(value.a)`: "de", `"%d %.1f".format([value.a, value.b])`: "3 4.0",
		"value.id": "9007199254740993", "value.id % 10": "3", "int(value.id * 10 / 100)": "900719925474099",
		"value.a / 2": "!must be a string", "value.i / 0": "!division by zero",
	}
	double := &Type{Double: true}
	schema := &Type{Elem: double, Fields: map[string]*Type{"i": nil, "l": {Elem: double}}}
	expectKeys(t, schema, `{"a":3,"b":4,"half":0.5,"i":3,"l":[1,2],"id":9007199254740993}`, cases)
	expectKeys(t, Marked, `{"a":3.0,"b":4.0,"half":0.5,"i":3,"l":[1.0,2.0],"id":9007199254740993.0}`, cases)
	expectKeys(t, schema, `{"a":"Infinity","b":"NaN"}`, map[string]string{"value.a > 1": "true", `value.b == "NaN"`: "true"})
}

func TestKeysKeepEveryDigit(t *testing.T) {
	const id = "89490200001234567891"
	input := `{"a":89490200001234567890,"b":` + id + `,"u":18446744073709551615,"d":12345678901234567.890,"near":1.00000000000000000001,"f":1234567.5}`
	expectKeys(t, nil, input, map[string]string{
		"value.b": id, "string(value.b)": id, "value.a + 1": id, "-value.b": "-" + id, "int(value.b)": id,
		`"%s".format([value.b])`: id, `[value.b].map(x, string(x)).join()`: id, "value.b % 100": "91", "value.u % 10": "5",
		"value.a == value.b": "false", "value.a < value.b": "true", "value.a in [value.b]": "false",
		`{"k": [value.a]} == {"k": [value.b]}`: "false", "value.?a == value.?b": "false", "value.b > 1.5": "true",
		"value.a == " + id + ".0": "!too imprecise", "{value.a: 1}[value.b]": "!convert it with string()",
		"string(value.d)": "12345678901234567.89", "value.near": "!must be a string", "string(value.f)": "1.2345675e+06",
	})
}

func TestTextIsNotSilentlyUnequalToItsNumber(t *testing.T) {
	expectKeys(t, nil, `{"s":"200","n":200,"b":"TRUE"}`, map[string]string{
		"value.s == 200": "!is text", "200.0 != value.s": "!is text", "value.s in [200, 204]": "!is text",
		`value.n == "200"`: "!is text", "value.s > 1": "!is text", "value.b == true": "!compared with a bool",
		`value.s == 200 || value.s == "200"`: "true", `value.s in [200, "200"]`: "true",
		`value.n != "n/a"`: "true", "value.s == null": "false",
	})
}

func TestColumns(t *testing.T) {
	in := &functions.Ingress{File: &functions.FileSource{Columns: map[string]string{"n": "number", "i": "integer"}}}
	table := Columns(in, &functions.IngressTopic{Decoding: functions.Decoding{Format: "csv"}})
	expectKeys(t, table, `{"n":15,"i":15}`, map[string]string{"value.n / 10 > 1": "true", "value.i / 10 > 1": "false", "value.n / 10": "1"})
	for source, want := range map[string]string{
		"value.s == 200": "always a string", `1 < value["s"]`: "always a string", "value.s in [true]": "always a string",
		`value.i != "7"`: "always a number", `value.s in [1, "1"] && value.n != null && value.i > 0.5`: "<nil>",
	} {
		if got := fmt.Sprint(compile(t, &Scope{Type: table}, source, Condition).CheckColumns()); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", source, got, want)
		}
	}
}

func TestStandardFunctionsKeepTheirResults(t *testing.T) {
	for source := range strings.SplitSeq(`value.s.replace("a", "bb", 1).split(",").join("-").upperAscii() == "BB-B"
value.s.matches("^a") && matches(value.s, value.s) && !value.s.contains("x") && value.s.indexOf("b") == 2
value.l.filter(x, x > 1).map(x, x * 2) + [1] == [4, 1] && value.l.exists_one(x, x == 1) && value.l[value.l[0]] == 2
value.exists(k, value[k] == "a,b") && "s" in value && !("x" in headers) && size(bytes(value.s)) == 3
value.?x.or(value.?s).optMap(s, s + "c").value() == "a,bc" && value.l.first().hasValue()
optional.unwrap([value.?x, value.?s]).size() == 1 && strings.quote(value.s).reverse().charAt(1) == "b"
(timestamp(value.t) + duration("1h")).getHours("+02:00") == 13 && timestamp(value.t).getHours() == 10
(timestamp(value.t) - timestamp(0)).getSeconds() == int(timestamp(value.t)) && (value.x || true)`, "\n") {
		expectKeys(t, nil, `{"s":"a,b","l":[1,2],"t":"2024-05-01T12:00:00+02:00"}`, map[string]string{source: "true"})
	}
}
