package tsbuild_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/sdk/abi"
)

func TestAStateCheckEchoesAValueOrNamesItsState(t *testing.T) {
	g := start(t, "test/guest", wasm.Limits{})
	index := slices.IndexFunc(g.functions, func(f functions.FunctionSpec) bool { return f.Type.Name == "stored" })
	for _, c := range []struct{ value, former, collection, echo, failure string }{
		{value: `{"name":" a ","age":1}`, echo: `{"name":"a"}`},
		{former: `{"name":"a"}`},
		{collection: "removed"},
		{value: `{}`, failure: `state "user": cannot read`},
		{value: `{"name":{"$weir":"Set","value":[]}}`, failure: `state "user": weir.richJson wrote`},
		{former: "a", failure: `migration of state "user:string": `},
		{collection: "friends", failure: `state "friends": cannot read`},
	} {
		var b abi.Batch
		b.Reset(1, 1)
		b.Group(uint16(index), []byte("key"))
		b.State([]byte(c.value), c.value != "")
		b.State([]byte(c.former), c.former != "")
		b.Message(&abi.Message{Kind: abi.KindCheck, Type: []byte(c.collection), Value: []byte("{}")})
		o := g.run(t, &b)
		if !strings.HasPrefix(o.failure, c.failure) || (o.code == 0) != (c.failure == "") || strings.Join(o.outputs, "") != c.echo {
			t.Errorf("%+v: got %q and the failure %q", c, o.outputs, o.failure)
		}
	}
}
