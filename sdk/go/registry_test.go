package weir

import (
	"strings"
	"testing"
)

func TestARegistryRefusesWhatContradictsItself(t *testing.T) {
	nothing := func(*Call, []byte) error { return nil }
	for _, bad := range []struct {
		want string
		do   func(r *registry)
	}{
		{"want namespace/name", func(r *registry) { r.handle("counter", nothing, nil, nil) }},
		{"want namespace/name", func(r *registry) { r.handle("a/"+strings.Repeat("x", 256), nothing, nil, nil) }},
		{"character ' ' is not allowed", func(r *registry) { r.handle("a/b c", nothing, nil, nil) }},
		{"already registered", func(r *registry) { r.handle("a/b", nothing, nil, nil); r.handle("a/b", nothing, nil, nil) }},
		{"this SDK has editions 1 to 3", func(r *registry) { r.declareEdition(4) }},
		{"already declares edition 1", func(r *registry) { r.declareEdition(1); r.declareEdition(2) }},
		{"move the call to an init function", func(r *registry) { r.resolve(); r.declareEdition(2) }},
		{`two states called "n"`, func(r *registry) {
			r.states = []declared{{name: "n", codec: "int64"}, {name: "n", codec: "json"}}
			r.handle("a/b", nothing, nil, nil)
			r.resolve()
		}},
		{`no function "a/c" is registered`, func(r *registry) {
			r.handle("a/b", nothing, nil, nil)
			r.ingresses = []ingress{{"t", []string{"a/b", "a/c"}}}
			r.resolve()
		}},
	} {
		func() {
			defer func() {
				if text, _ := recover().(string); !strings.Contains(text, bad.want) {
					t.Errorf("panic %q, want %q", text, bad.want)
				}
			}()
			bad.do(&registry{})
		}()
	}
}

func TestAFunctionThatNamesNoStatesGetsAllOfThem(t *testing.T) {
	r := &registry{states: []declared{{name: "a", codec: "int64"}, {name: "quote\"\n", codec: "json", expires: "use", ttl: -3}}}
	r.handle("x/all", nil, nil, nil)
	r.handle("x/none", nil, nil, []Declared{Stateless})
	r.resolve()
	r.resolve()
	want := `{"abi":1,"checksState":true,"echoesChecks":true,"sdk":"go/0.1","functions":[` +
		`{"type":"x/all","states":[{"name":"a","type":"int64"},{"name":"quote\"\u000a","type":"json","expires":{"after":"use","millis":-3}}],"ingress":[]},` +
		`{"type":"x/none","states":[],"ingress":[]}],"ingresses":[],"egresses":[]}`
	if got := string(r.describe()); got != want {
		t.Errorf("description\n%s\nwant\n%s", got, want)
	}
}
