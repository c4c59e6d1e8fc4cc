package shape

import (
	"fmt"
	"testing"
)

func TestRead(t *testing.T) {
	const money = `{"type":"object","properties":{"cents":{"type":"integer"}},"required":["cents"]`
	const pets = `{"anyOf":[{"type":"object","properties":{"k":{"const":"a"}}},{"type":"object","properties":{"k":{"const":"b"},"y":{"type":"string"}}}]}`
	for _, c := range []struct{ schema, value, want string }{
		{money + `}`, `{"cents": 1}`, `{"cents": 1}`},
		{money + `}`, `{"cents":12345678901234567890,"note":1}`, `{"cents":12345678901234567890}`},
		{money + `}`, `{"cents":1.0}`, "$.cents is of type number instead of integer"},
		{money + `}`, `{"amount":1}`, "$.cents is required"},
		{money + `}`, `null`, "$ is of type null instead of object"},
		{money + `}`, `{`, "it is not JSON"},
		{money + `,"x-aliases":{"amount":"cents"}}`, `{"amount":1}`, `{"amount":1}`},
		{money + `,"additionalProperties":true}`, `{"cents":1,"note":1}`, `{"cents":1,"note":1}`},
		{money + `,"additionalProperties":false}`, `{"cents":1,"note":1}`, "$.note is not allowed"},
		{`{"type":"array","items":` + money + `}}`, `[{"cents":1,"a":1},{"cents":2}]`, `[{"cents":1},{"cents":2}]`},
		{`{"type":"object","additionalProperties":{"type":"number"}}`, `{"a":1,"secret":"x"}`, "$.* is of type string instead of number"},
		{pets, `{"k":"b","y":"z","x":1}`, `{"k":"b","y":"z"}`},
		{money + `,"x-aliases":{"amount":"cents"}}`, `{"amount":1,"cents":2}`, `{}`},
		{`{"type":"object","propertyNames":{"type":"string","enum":["a"]}}`, `{"a":1}`, `{"a":1}`},
		{`{"type":"object","propertyNames":{"type":"string","enum":["a"]}}`, `{"b":1}`, `$ does not meet propertyNames: {"enum":["a"],"type":"string"}`},
		{pets, `{"k":"b","y":1}`, "$.y is of type integer instead of string"},
		{`{"anyOf":[` + money + `},{"type":"object","properties":{"cents":{},"note":{}}}]}`, `{"cents":1,"note":1}`, `{"cents":1,"note":1}`},
		{`{"type":"string","enum":["a"]}`, `"b"`, "$ is not one of the allowed values"},
		{`{"type":"integer","minimum":1,"maximum":1}`, `1`, `1`},
		{`{"type":"integer","exclusiveMaximum":1}`, `1`, "$ does not meet exclusiveMaximum: 1"},
		{`{"type":"string","format":"decimal","minimum":0}`, `"-0.5"`, "$ does not meet minimum: 0"},
		{`{"type":"string","maxLength":1}`, `"é"`, `"é"`},
		{`{"type":"string","maxLength":1}`, `"ab"`, "$ does not meet maxLength: 1"},
		{`{"type":"array","minItems":1}`, `[]`, "$ does not meet minItems: 1"},
		{`{"type":"string","pattern":"^a"}`, `"b"`, `$ does not meet pattern: "^a"`},
		{`{"type":"string","pattern":"(?=a)"}`, `"b"`, `"b"`},
		{`{"type":"string","format":"date-time"}`, `"2027-01-05T09:00:00Z"`, `"2027-01-05T09:00:00Z"`},
		{`{"type":"string","format":"date-time"}`, `"soon"`, `$ does not meet format: "date-time"`},
		{`{"anyOf":[{"type":"array","items":{"$ref":"#"}},{"type":"array","items":{"$ref":"#"}}]}`, `[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[1]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]`, "its type is too complex to check"},
	} {
		declared, err := Parse([]byte(c.schema))
		if err != nil {
			t.Fatal(err)
		}
		if echo, cause := declared.Read([]byte(c.value)); string(echo)+cause != c.want && cause != c.want {
			t.Errorf("%s as %s: got %s, %q; want %s", c.value, c.schema, echo, cause, c.want)
		}
	}
}

func TestPathsNameAConstraintOfSeveralTypesOnce(t *testing.T) {
	decimal, err := Parse([]byte(`{"type":["number","string"],"format":"decimal"}`))
	if err != nil {
		t.Fatal(err)
	}
	if got, want := decimal.Paths()["$"], `number or string, format "decimal"`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestPathsOfARecursiveType(t *testing.T) {
	tree, err := Parse([]byte(`{"type":"object","properties":{"name":{"anyOf":[{"type":"string","maxLength":9},{"type":"null"}]},"children":{"type":"array","items":{"$ref":"#"}}}}`))
	if err != nil {
		t.Fatal(err)
	}
	if got, want := fmt.Sprint(tree.Paths()), "map[$:object $.children:array $.children[]:object $.name:string or null, maxLength 9]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestLastName(t *testing.T) {
	for path, want := range map[string]string{"$": "", "$.a[].b": "b", "$.a[]": "", "$.a.*": "", `$.a["b c"]`: "b c"} {
		if got := LastName(path); got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}
