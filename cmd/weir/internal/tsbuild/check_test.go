package tsbuild_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/sdk/abi"
)

func TestAStateCheckNamesTheStateThatDoesNotFit(t *testing.T) {
	g := start(t, "test/guest", wasm.Limits{})
	index := slices.IndexFunc(g.functions, func(f functions.FunctionSpec) bool { return f.Type.Name == "stored" })
	for _, c := range []struct{ value, former, collection, want string }{
		{value: `{"name":" a "}`},
		{former: `{"name":"a"}`},
		{collection: "removed"},
		{value: `{}`, want: `state "user": cannot read`},
		{value: `{"name":"a","age":1}`, want: `state "user": the next write erases $.age`},
		{value: `{"name":{"$weir":"Set","value":[]}}`, want: `state "user": weir.richJson wrote`},
		{former: "a", want: `migration of state "user:string": `},
		{collection: "friends", want: `state "friends": cannot read`},
	} {
		var b abi.Batch
		b.Reset(1, 1)
		b.Group(uint16(index), []byte("key"))
		b.State([]byte(c.value), c.value != "")
		b.State([]byte(c.former), c.former != "")
		b.Message(&abi.Message{Kind: abi.KindCheck, Type: []byte(c.collection), Value: []byte("{}")})
		if o := g.run(t, &b); !strings.HasPrefix(o.failure, c.want) || (o.code == 0) != (c.want == "") {
			t.Errorf("%+v: got %q", c, o.failure)
		}
	}
}
