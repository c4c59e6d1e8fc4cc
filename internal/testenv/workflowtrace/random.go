package workflowtrace

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/internal/testenv/guest/guesttest"
)

var seeds = flag.Int("programs", 300, "the number of random workflow programs")

// RunPrograms tests a module that has trace/program. It runs the traces of programs.json, and compares
// random programs with the Go SDK. Its package's TestMain must call guesttest.Main.
func RunPrograms(t *testing.T, module *wasm.Module) {
	runPrograms(t, module, loadGo(t, "programs"))
}

// RunLosers runs the traces of losers.json, for a language in which the loser of a race keeps running.
func RunLosers(t *testing.T, module *wasm.Module) {
	NewDriver(t, module).playPrograms(t, "losers.json")
}

func (d *Driver) playPrograms(t *testing.T, file string) {
	for _, trace := range readTraces(t, file) {
		start := slices.IndexFunc(trace.Script, func(line []string) bool { return line[0] == "start" })
		trace.Workflow, trace.Script[start][0] = "trace/program", "start "+Compile(trace.Program)
		d.play(t, trace.Trace)
	}
}

func runPrograms(t *testing.T, module, reference *wasm.Module) {
	t.Run("echo", NewDriver(t, module).testEcho)
	t.Run("reads", NewDriver(t, module).testReads)
	t.Run("sources of reads", NewDriver(t, module).testReadSources)
	d, oracle := NewDriver(t, module), NewDriver(t, reference)
	d.playPrograms(t, "programs.json")
	for seed := range *seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			g := generator{Rand: rand.New(rand.NewPCG(uint64(seed), 0))}
			program := g.body()
			t.Log(program)
			script := g.script(oracle.NewRun(t, "trace/program", "run"), program)
			t.Logf("%q %q", script[0][1:], script[1:])
			for _, d.mode = range []string{suspended, replayed} {
				d.NewRun(t, "trace/program", "run").Play(script...)
			}
		})
	}
}

// loadGo builds a module of sdk/go/testdata.
func loadGo(t *testing.T, name string) *wasm.Module {
	engine, err := wasm.New(wasm.Config{CacheDir: t.TempDir(), CompileTimeout: 10 * time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = engine.Close() })
	code := guesttest.Build(t, filepath.Join(sdkDir(t), "go/testdata", name))
	module, err := engine.Load(t.Context(), wasm.Digest(code), func() ([]byte, error) { return code, nil }, wasm.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = module.Close() })
	return module
}

// generator writes programs whose results do not depend on how a language interleaves branches within
// one turn: each branch begins with a step that blocks it or fails it.
type generator struct {
	*rand.Rand
	names int
}

func (g *generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g *generator) name() string {
	g.names++
	return "k" + strconv.Itoa(g.names)
}

func (g *generator) delay() string { return fmt.Sprintf("%dms", 1+g.IntN(3000)) }

func (g *generator) step() string {
	return g.pick("call "+g.name(), "request /"+g.name(), "sleep "+g.delay(), "signal "+g.pick("a", "b"))
}

func (g *generator) body() string {
	program := g.pick("", "on c; ", "on c "+g.block(0)+"; ") + g.pick("", "update u "+g.block(0)+"; ") + g.sequence(2) + "; " + g.sequence(2)
	return program + g.pick("", "", "", "; fail", "; continue "+g.block(1))
}

func (g *generator) block(depth int) string { return "{" + g.sequence(depth) + "}" }

func (g *generator) branch(depth int) string {
	return " {call " + g.name() + "; " + g.sequence(depth) + "}"
}

func (g *generator) sequence(depth int) string {
	operations := make([]string, 1+g.IntN(2))
	for i := range operations {
		operations[i] = g.operation(depth)
	}
	return strings.Join(operations, "; ")
}

func (g *generator) operation(depth int) string {
	signal := g.pick("a ", "b ")
	if depth == 0 || g.IntN(3) == 0 {
		return g.pick(g.step(), g.step(), "send "+g.name(), "child "+g.name(), "within "+signal+g.pick("", "", "-")+g.delay(),
			"race {"+g.step()+"; "+g.step()+"}", fmt.Sprint("condition ", g.IntN(6), " ", g.pick("", g.delay())))
	}
	depth--
	switch g.IntN(6) {
	case 0:
		return "until " + signal + g.delay() + " " + g.block(depth)
	case 1:
		return "settle" + g.branch(depth) + g.branch(depth)
	case 2:
		return "map 2" + g.branch(depth) + g.branch(depth) + g.branch(depth)
	case 3:
		return "try " + g.block(depth) + " " + g.block(depth)
	case 4:
		return "shield " + g.block(depth)
	}
	return "compensate " + g.block(depth)
}

// script performs random actions on a run, and returns them with their effects.
func (g *generator) script(r *ScriptedRun, program string) (script [][]string) {
	var calls []string
	for action := "start " + Compile(program); len(script) < 60 && !r.machine.Run.Status.Finished(); action = g.action(&calls) {
		effects := r.perform(action)
		if r.Cause() != "" {
			r.t.Fatalf("after %q, %s: %s", script, action, r.Cause())
		}
		script = append(script, append([]string{action}, effects...))
		for _, effect := range effects {
			if words := strings.Fields(effect); words[0] == "call" || words[0] == "request" {
				calls = append(calls, words[len(words)-1])
			}
		}
	}
	return append(script, append([]string{"query log"}, r.perform("query log")...))
}

func (g *generator) action(calls *[]string) string {
	switch n := g.IntN(40); {
	case n < 2:
		return g.pick("cancel", "cancel", "cancel", "interrupt")
	case n < 6:
		return g.pick("query log", "update u "+g.name())
	case n < 22 && len(*calls) > 0:
		i := g.IntN(len(*calls))
		key := (*calls)[i]
		*calls = slices.Delete(*calls, i, i+1)
		if g.IntN(8) == 0 {
			return "fail " + key + " 409 no"
		}
		return "reply " + key + " 200 " + key
	case n%2 == 0:
		return "signal " + g.pick("a ", "b ", "c ") + g.name()
	}
	return "advance " + g.pick("100", "700", "2000", "40000")
}
