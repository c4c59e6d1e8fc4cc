package shape

import (
	"fmt"
	"testing"
)

func TestMisread(t *testing.T) {
	const money = `{"type":"object","properties":{"cents":{}}}`
	for _, c := range []struct{ name, schema, value, want string }{
		{"the same", money, `{"cents":1}`, "[] []"},
		{"renamed", money, `{"amount":0}`, "[$.amount] [$.cents]"},
		{"added", money, `{"cents":1,"note":{"a":1}}`, "[$.note] []"},
		{"null is a value", money, `{"cents":null,"note":1}`, "[$.note] []"},
		{"nested anew", money, `{"price":{"cents":1}}`, "[$.price] [$.cents]"},
		{"in an array", `{"type":"array","items":` + money + `}`, `[{"cents":1},{"amount":1}]`, "[$[].amount] [$[].cents]"},
		{"in a map", `{"type":"object","additionalProperties":` + money + `}`, `{"a":{"amount":1}}`, "[$.*.amount] [$.*.cents]"},
		{"loose", `{"type":"object","properties":{"cents":{}},"additionalProperties":{}}`, `{"amount":1}`, "[$.amount] [$.cents]"},
		{"another case", `{"type":"object","properties":{"cents":{}},"x-foldCase":true}`, `{"Cents":1}`, "[] []"},
		{"an alias", `{"type":"object","properties":{"cents":{}},"x-aliases":{"amount":"cents"}}`, `{"amount":1}`, "[] []"},
		{"its own decoder", `{"x-decoder":"Money","x-layout":` + money + `}`, `{"amount":1}`, "[$.amount] [$.cents]"},
		{
			"the variant of a union",
			`{"anyOf":[{"type":"object","properties":{"k":{"const":"a"},"x":{}}},{"type":"object","properties":{"k":{"const":"b"},"y":{}}}]}`,
			`{"k":"b","x":1}`, "[$.x] [$.y]",
		},
		{
			"a required field of a variant",
			`{"anyOf":[{"type":"object","properties":{"k":{"const":"a"}}},{"type":"object","properties":{"k":{"const":"b"},"y":{}},"required":["y"]}]}`,
			`{"k":"b","x":1}`, "[$.x] [$.y]",
		},
		{"undefined", money, `{"$weir":"undefined"}`, "[] []"},
		{"untyped", `{}`, `{"amount":1}`, "[] []"},
		{"not JSON", money, `{`, "[] []"},
	} {
		declared, err := Parse([]byte(c.schema))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(declared.Misread([]byte(c.value))); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
	if got := fmt.Sprint(MisreadIn([]byte(`{"a":[{"amount":1,"b":2}]}`), []byte(`{"a":[{"cents":0,"b":2}]}`))); got != "[$.a[].amount] [$.a[].cents]" {
		t.Errorf("from an echo: got %s", got)
	}
}
