package tsbuild_test

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions/wasm"
)

// evaluator starts a module with the function test/evaluate.
func evaluator(t *testing.T, edition string) *guest {
	source, err := os.ReadFile(sdkFolder + "test/agreement/evaluate.ts")
	check(t, err)
	g := startModule(t, build(t, project(t, map[string]string{
		"evaluate.ts": string(source),
		"main.ts":     `import * as weir from "@weir/sdk"; import "./evaluate.ts"; weir.edition(` + edition + `);`,
	})), wasm.Limits{})
	g.SetTime(1_700_000_000_000, 0)
	return g
}

func TestEdition2KeepsItsValidResults(t *testing.T) {
	g := evaluator(t, "2")
	for code, want := range map[string]string{
		`["0000-00-00 00:00:00", "2024-00-10", "3/32/24"].map(Date.parse)`: `[null,null,null]`,

		`new Date("2024-03-10t02:30:00z")`: `"2024-03-10T02:30:00.000Z"`,
		`new Date("2024-03-10 02:30 CET")`: `"2024-03-10T01:30:00.000Z"`,
		`new Date("0001-01-01 00:00:00")`:  `"0001-01-01T00:00:00.000Z"`,
		`new Date(0).toTimeString()`:       `"00:00:00 GMT+0000"`,
		`[early, RegExp.$1]`:               `["1234.5",null]`,
		`[3, 1, 2].sort((a, b) => a > b)`:  `[1,2,3]`,
	} {
		g.send(t, "test/evaluate", code).want(t, "["+want+"]")
	}
}

func TestTheBuildAndTheDeclarationAgreeOnTheEdition(t *testing.T) {
	for code, refused := range map[string]bool{
		`weir.edition(Number("3"))`:                                                 true,
		`if (Number("0")) { weir.edition(3) } else { weir.edition(2) }`:             true,
		`function edition(n) { self.n = n }; edition(3); weir.edition(Number("2"))`: false,
	} {
		_, err := newEngine(t).Prepare(t.Context(), build(t, project(t, map[string]string{
			"main.ts": `import * as weir from "@weir/sdk"; ` + code + `; weir.handle("a/b", { input: weir.string }, () => {});`,
		})))
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "declare it once") {
			t.Errorf("%s: got %v", code, err)
		}
	}
}

func TestOnlyEdition3MultipliesTheFuelLimit(t *testing.T) {
	const limit = 10_000_000
	for edition, want := range map[string]int64{"2": 1, "3": 5} {
		g := startModule(t, build(t, project(t, map[string]string{
			"main.ts": `import * as weir from "@weir/sdk"; weir.edition(` + edition + `); weir.handle("a/b", { input: weir.string }, () => { for (;;); });`,
		})), wasm.Limits{Fuel: limit})
		g.PauseWith(func() time.Duration { return time.Second }) // only fuel counts, not a busy machine
		_, err := g.Call(g.batch("a/b", "", "x").Bytes())
		if !errors.Is(err, wasm.ErrFuel) || g.Fuel()/limit != want {
			t.Errorf("edition %s: spent %d, want %d: %v", edition, g.Fuel(), want*limit, err)
		}
	}
}

func TestRecursion(t *testing.T) {
	g := evaluator(t, "3")
	for _, code := range []string{
		`const f = (n) => n && 1 + f(n - 1); f(1700) - 1200`,
		`const f = (n) => n && 1 + [n - 1].map((m) => f(m))[0]; f(500)`,
		`const f = async (n) => n && 1 + await f(n - 1); f(500)`,
		`function* f(n) { if (n < 500) yield* f(n + 1); else yield n }; f(0).next().value`,
	} {
		g.send(t, "test/evaluate", code).want(t, "[500]")
	}
	// The earlier calls must not have raised the limit.
	_, err := g.Call(g.batch("test/evaluate", "", `const f = (n) => n && 1 + f(n - 1); f(2100)`).Bytes())
	if !errors.Is(err, wasm.ErrDepth) {
		t.Errorf("got %v, want %v", err, wasm.ErrDepth)
	}
}

func TestAStartUpOverALimitNamesThePackage(t *testing.T) {
	for code, limit := range map[string]string{
		`for (;;) Math.abs(1)`:                               "4000 million units of fuel",
		`for (const all = []; ; ) all.push("x".repeat(1e6))`: "64 MiB",
		`const f = () => 1 + f(); f()`:                       "a call depth",
	} {
		_, err := newEngine(t).Prepare(t.Context(), build(t, project(t, map[string]string{
			"main.ts": `import "slow";`, "node_modules/slow/index.js": code,
		})))
		if err == nil || !strings.Contains(err.Error(), limit) || !strings.Contains(err.Error(), "node_modules/slow/index.js:1") {
			t.Errorf("%s: got %v", code, err)
		}
	}
}
