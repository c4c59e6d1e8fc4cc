package weirtest_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/go/weirtest"
)

func describeInput[T any](c *weir.Call, value T) error {
	source, ok := c.Source()
	c.Egress("seen").Timestamp(c.EventTime().Add(-time.Hour)).
		PutString(c.Key(), fmt.Sprintf("%#v %v %v %v", value, c.Tombstone(), source, ok))
	return nil
}

func registerRows() {
	weir.Handle("rows/int", describeInput[int64], weir.Stateless)
	weir.Handle("rows/string", describeInput[string], weir.Stateless)
	weir.Handle("rows/bytes", describeInput[[]byte], weir.Stateless)
	weir.Handle("rows/json", describeInput[map[string]int], weir.Stateless)
	weir.Ingress("rows", "rows/int", "rows/string", "rows/bytes", "rows/json")
}

func TestATombstoneReachesEveryHandlerTypeAndDiffersFromAnEmptyValue(t *testing.T) {
	h := weirtest.New(t)
	h.DeliverTombstone("rows", "k")
	h.Deliver("rows", "k", "") // neither a number nor JSON
	h.Invoke("rows/int", "k", 7)
	var got []string
	for _, r := range h.Egress("seen") {
		got = append(got, r.String())
	}
	want := []string{
		`0 true {rows 0 0} true`, `"" true {rows 0 0} true`, `[]byte(nil) true {rows 0 0} true`, `map[string]int(nil) true {rows 0 0} true`,
		`"" false {rows 0 1} true`, `[]byte(nil) false {rows 0 1} true`,
		`7 false { 0 0} false`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAFunctionSetsTheTimestampOfItsOutput(t *testing.T) {
	h := weirtest.New(t)
	h.Invoke("rows/int", "k", 7)
	if got, want := h.Egress("seen")[0].Timestamp, h.Now().Add(-time.Hour); !got.Equal(want) {
		t.Errorf("timestamp %v, want %v", got, want)
	}
}
