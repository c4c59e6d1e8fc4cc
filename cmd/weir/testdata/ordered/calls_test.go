package main

import (
	"fmt"
	"slices"
	"testing"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/go/weirtest"
)

func init() {
	api := weir.Service("api")
	weir.Handle("own/lookup", func(c *weir.Call, text string) error {
		api.Call(c, weir.Request{Path: "/" + text, Handler: "done"})
		return nil
	})
	weir.HandleResult("own/lookup#done", func(c *weir.Call, r weir.Result) error {
		c.SendBytes("test/item", "k", r.Body)
		return nil
	})
}

func TestTiesKeepTheOrderOfTheirRecordsThroughServiceCalls(t *testing.T) {
	h := weirtest.New(t)
	h.SetEventTime(time.UnixMilli(5))
	h.DeliverTo("own/lookup", "in", "k", "0")
	h.DeliverTo("own/lookup", "in", "k", "1")
	for _, call := range slices.Backward(slices.Clone(h.Calls())) {
		call.Respond(200, call.Path)
	}
	h.AdvanceWatermark(time.UnixMilli(5))
	var got []string
	for _, r := range h.Egress("out") {
		got = append(got, r.String())
	}
	if fmt.Sprint(got) != "[/0 5/4 /1 5/4]" {
		t.Errorf("got %q", got)
	}
}
