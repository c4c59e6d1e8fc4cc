package main

import (
	"strconv"
	"strings"
	"testing"
)

func TestYAMLOutputKeepsTypes(t *testing.T) {
	cases := map[string]string{
		`[100000000000000000000, 1e21, -2.5E-7, 1.0, true, null]`:              "- 100000000000000000000\n- 1.0e+21\n- -2.5e-7\n- 1.0\n- true\n- null\n",
		`{"b": [[1, []], {"c": {"d": {}}, "e": ["5s"]}], "a": "127.0.0.1:80"}`: "b:\n- - 1\n  - []\n- c:\n    d: {}\n  e:\n  - 5s\na: 127.0.0.1:80\n",
	}
	for text := range strings.SplitSeq("1e3|.inf|-.INF|.NaN|? a|?|<<|=|1:30|089|0xffffffffffffffffff|100000000000000000000|no|~||2026-01-01 10:00:00 +1|... a", "|") {
		q := strconv.Quote(text)
		cases["{"+q+":"+q+"}"] = q + ": " + q + "\n"
	}
	long := strings.Repeat("k", 1025)
	cases[`[{"`+long+`": 1}]`] = "- ? " + long + "\n  : 1\n"
	for document, want := range cases {
		if got, err := jsonToYAML([]byte(document)); err != nil || string(got) != want {
			t.Errorf("%s: got %q, want %q: %v", document, got, want, err)
		}
	}
}
