package tsbuild_test

import (
	"slices"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
)

func TestProfileHasJavaScriptNames(t *testing.T) {
	g := start(t, "test/guest", wasm.Limits{})
	var p wasm.Profile
	_, err := g.CallProfiled(g.batch("test/act", "", "log").Bytes(), &p)
	check(t, err)
	samples := p.Take(nil)
	if !slices.ContainsFunc(samples, func(s wasm.Sample) bool { return s.Stack[0] == "[host] log" && slices.Contains(s.Stack[2:], "log") }) {
		t.Errorf("no sample shows that the action log called the host: %v", samples)
	}
	g.send(t, "test/act", "ok").want(t, "ok")
}
