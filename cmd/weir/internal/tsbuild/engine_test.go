package tsbuild_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/sdk/abi"
)

func TestChecksThatAlsoPassInNode(t *testing.T) {
	g := start(t, "test/guest", wasm.Limits{Fuel: wasm.FuelFor(time.Second)})
	g.send(t, "test/checks", "").want(t, "passed")
	g.send(t, "test/values", "").want(t, "passed=a+b")
	g.send(t, "test/apis", "").want(t, "[]")
	for api, want := range map[string]string{"subtle": "does not support the hash MD5", "Intl": "functions have no Intl.PluralRules"} {
		if o := g.send(t, "test/apis", api); !strings.Contains(o.failure, want) {
			t.Errorf("%s: got %+v, want %s", api, o, want)
		}
	}
}

func TestAFailedMessageIsRolledBackAndExplained(t *testing.T) {
	g := start(t, "test/guest", wasm.Limits{})
	for action, want := range map[string]string{
		"throw": "RangeError: boom\n    at explode (main.ts:10)\n    at throw (main.ts:15)\n" +
			"    at <anonymous> (main.ts:34)\ncaused by {why: \"test\"}",
		"unawaited": "RangeError: boom",
		"hang":      "never settles",
		"timeout":   "setTimeout is not defined; use ctx.sendAfter",
	} {
		o := g.send(t, "test/act", "ok", action, "ok")
		if o.code != abi.CodeError || !strings.Contains(o.failure, want) {
			t.Errorf("%s: got code %d and\n%s\nwant\n%s", action, o.code, o.failure, want)
		}
		if !slices.Equal(o.outputs, []string{"ok"}) || !slices.Equal(o.states, []string{"\x01\x00\x00\x00\x00\x00\x00\x00"}) {
			t.Errorf("%s: got outputs %q and states %q, want those of the first message", action, o.outputs, o.states)
		}
	}
}

func TestHandlers(t *testing.T) {
	g := start(t, "test/guest", wasm.Limits{Fuel: wasm.FuelFor(50 * time.Millisecond)}) // the default of a job
	t.Run("promises settle before the next message", func(t *testing.T) {
		g.send(t, "test/act", "await", "caught", "ok").want(t, "await", "later", "caught", "ok")
	})
	t.Run("output can exceed the initial buffer", func(t *testing.T) {
		g.send(t, "test/act", "ok", "large", "ok").want(t, "ok", "large", strings.Repeat("x", 1<<21)+"y", "ok")
	})
	t.Run("console writes to the log", func(t *testing.T) {
		g.send(t, "test/act", "log")
		from, line := abi.CutLogContext(g.logLine)
		if from.Function != "test/act" || from.Key == "" || !strings.HasPrefix(from.Source, "main.ts:") {
			t.Errorf("the line comes from %q", from)
		}
		if want := `ann has 3 {a: [1, "b"], m: Map {1 => null}}`; line != want || g.logLevel != abi.LogWarn {
			t.Errorf("got %q at level %d, want the warning %q", g.logLine, g.logLevel, want)
		}
	})
	t.Run("Math.random follows the seed of the batch", func(t *testing.T) {
		draw := func(seed uint64) []string {
			g.seed = seed
			return g.send(t, "test/act", "random", "random").outputs
		}
		if a, b, again := draw(1), draw(2), draw(1); a[1] == a[3] || a[1] == b[1] || !slices.Equal(a, again) {
			t.Errorf("seeds 1, 2 and 1 gave %q, %q and %q", a, b, again)
		}
	})
}

func TestInputs(t *testing.T) {
	g := start(t, "test/guest", wasm.Limits{})
	g.send(t, "test/int", "0", "-7", " 007\n", "9007199254740991").want(t, "0", "-7", "7", "9007199254740991")
	for _, bad := range []string{"", "1.5", "1e3", "0x10", "NaN", "9007199254740992"} {
		if o := g.send(t, "test/int", bad); o.code != abi.CodeValue || !strings.Contains(o.failure, "integer") {
			t.Errorf("%q: got %+v, want an invalid message", bad, o)
		}
	}
	g.sendTyped(t, "test/int", "io.statefun.types/long", "\x09\x01\x01\x00\x00\x00\x00\x00\x00", "").want(t, "257", "0")
	g.sendTyped(t, "test/int", "io.statefun.types/int", "\x0d\xff\xff\xff\xff").want(t, "-1")
	long := strings.Repeat("ä", 100)
	g.sendTyped(t, "test/string", "io.statefun.types/string", "\x0a\xc8\x01"+long, "").want(t, long, "")
}

func TestRunningOutOfMemoryEndsTheInstance(t *testing.T) {
	g := start(t, "test/guest", wasm.Limits{})
	if _, err := g.Call(g.batch("test/act", "", "allocate").Bytes()); !errors.Is(err, wasm.ErrMemory) {
		t.Errorf("got %v, want %v", err, wasm.ErrMemory)
	}
}

func TestMemoryIsReclaimed(t *testing.T) {
	g := start(t, "test/guest", wasm.Limits{Memory: 8 << 20})
	large := `"` + strings.Repeat("x", 10_000) + `"`
	for range 1000 {
		g.send(t, "test/act", "cycle").want(t, "cycle")
		if o := g.send(t, "test/fast-json", `{"a":`+large+`,"b":[`+large+`,?`); !strings.Contains(strings.ToLower(o.failure), "unexpected") {
			t.Fatalf("got %q, want a syntax error", o.failure)
		}
	}
}
