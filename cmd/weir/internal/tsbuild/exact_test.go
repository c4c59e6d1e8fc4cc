package tsbuild_test

import (
	"os"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
)

func TestEdition2KeepsValues(t *testing.T) {
	g := start(t, "test/exact", wasm.Limits{})
	g.send(t, "test/state", "").want(t, `{"at":"1970-01-01T00:00:00.000Z","n":1180591620717411303424,"point":{"x":1}}`)
	g.send(t, "test/large", "2000").want(t, "2000") // within the default fuel
	sent := g.send(t, "test/send", "")
	if len(sent.outputs) == 0 {
		t.Fatalf("nothing was sent: %s", sent.failure)
	}
	golden, err := os.ReadFile("../../../../sdk/testdata/messages-v1.jsonl")
	check(t, err)
	for _, message := range append(sent.outputs, strings.Fields(string(golden))...) {
		g.send(t, "test/receive", message).want(t, "same")
	}
	for _, text := range []string{
		`{"id":1790000000000000001,"round":1790000000000000000,"rate":-1.123456789012345678}`,
		`[1e999,1e-999,99999999999999.99,9007199254740993.0]`,
		`{"$weir":"undefined"}`,
	} {
		g.send(t, "test/echo", text).want(t, "["+text+"]")
	}
	g.send(t, "test/double", `{"n":0.10000000000000001,"unused":1790000000000000001}`).want(t, "0.2")
	g.send(t, "test/double", `{"n":3.3333333333333333}`).want(t, "6.666666666666667")
	g.send(t, "test/copy", `{"n":33.3333333333333333}`).want(t, `[{"n":33.3333333333333333},"33.33"]`)
	g.send(t, "test/stringify", `[33.3333333333333333]`).want(t, `[33.3333333333333333]`)
	for text, want := range map[string]string{
		`{"n":0.12345678901234567890}`: "Number(String(x))",
		`{"n":1790000000000000001}`:    "Number(x) to round it",
		"{\"name\":\"\xff\"}":          `invalid UTF-8 after "{\"name\":\""`,
	} {
		if o := g.send(t, "test/double", text); !strings.Contains(o.failure, want) {
			t.Errorf("%q: got %+v, want a failure with %q", text, o, want)
		}
	}
	if g.logLine != "" {
		t.Errorf("logged %q", g.logLine)
	}
}
