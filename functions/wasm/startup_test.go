package wasm_test

import (
	"errors"
	"regexp"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/internal/testenv/guest/guesttest"
)

func TestASlowGoPackage(t *testing.T) {
	b := guesttest.Build(t, "./testdata/startup", "-ldflags=-s")
	m := load(t, newEngine(t), b, wasm.Limits{Fuel: 1e6})
	spent := instance(t, m, nil).Fuel()
	if spent < 100e6 {
		t.Fatalf("start-up took only %d units", spent)
	}
	for want, limits := range map[string]wasm.Limits{
		// The fuel ends in package main, which is not the slow one.
		`million units of fuel .* package \S+/startup/table used \d\d%`: {Fuel: spent - spent/10},
		`6 MiB of memory, .* package \S+/startup/table;`:                {Memory: 6 << 20},
	} {
		if err := m.StartWithin(b, limits); err == nil || !regexp.MustCompile(want).MatchString(err.Error()) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestTheStackOfAScriptIsBounded(t *testing.T) {
	// Both recursions are charged the same depth, which is within that of a script.
	const recurse = "local.get 0 i32.const 1 i32.sub call 5 drop "
	small := times(330, "local.get 1 #fd #4d drop") + recurse + "i32.const 1"
	large := times(330, "local.get 1 #fd #4d") + recurse + times(329, "#fd #51") + "#fd #15 #00"
	for body, want := range map[string]error{small: nil, large: wasm.ErrDepth} {
		m := hostileGuest("i32.const 15000 call 5 drop " + answer)
		m.fn(convert, "01 7b", "local.get 0 i32.eqz if void i32.const 1 return end "+body)
		m.custom = section(0, text("weir:snapshot"))
		if _, err := newEngine(t).Prepare(t.Context(), m.bytes()); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
