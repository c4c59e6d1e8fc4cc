package wasm_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/internal/base/uncached"
)

// filesOfCode is the number of files that the cache has for one code.
const filesOfCode = 2

// sharing returns a guest that, like a TypeScript module, differs from others only in its data and
// in the size of its memory. It answers with the 4 bytes of data, and then replaces them with its input.
func sharing(data string, extraPages int) *assembly {
	a := hostileGuest(fmt.Sprintf(`local.get 0 i32.const 4 i32.eq if void
		i32.const %[1]d i32.const 1024 i32.load 2 0 i32.store 2 0
		i32.const 1024 i32.const %[2]d i32.load 2 0 i32.store 2 0
		i32.const %[1]d memory.size 0 i32.store 2 4 end i32.const 8`, outAt, inAt))
	a.entries[memories][0] = append([]byte{0}, size(4+extraPages)...)
	a.add(datas, append([]byte{0, 0x41, 0x80, 8, 0x0B}, text(data)...))
	a.custom = section(0, text("weir:snapshot"))
	return a
}

func withData(data string, extraPages int) []byte { return sharing(data, extraPages).bytes() }

// recording returns a configuration whose compiler children copy their input to files in a directory.
func recording(t *testing.T) (_ wasm.Config, inputs string) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	inputs = t.TempDir()
	script := `tee ` + inputs + `/$$ | "$0" ` + wasm.CompilerCommand + ` "$@"`
	return wasm.Config{CacheDir: t.TempDir(), CompileTimeout: compileTimeout, Compiler: []string{"/bin/sh", "-c", script, self}}, inputs
}

func TestModulesThatDifferInTheirDataShareCodeAndNoMemory(t *testing.T) {
	cfg, inputs := recording(t)
	e := open(t, cfg)
	first, second := load(t, e, withData("anna", 0), wasm.Limits{}), load(t, e, withData("bert", 200), wasm.Limits{})
	restarted := load(t, open(t, cfg), withData("carl", 3), wasm.Limits{})
	for _, c := range []struct {
		module *wasm.Module
		data   string
		pages  byte
	}{{first, "anna", 4}, {second, "bert", 204}, {first, "anna", 4}, {restarted, "carl", 7}} {
		i, pages := instance(t, c.module, nil), string([]byte{c.pages, 0, 0, 0})
		if got, want := call(t, i, "mine")+call(t, i, "more"), c.data+pages+"mine"+pages; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if !wasm.SameProgram(first, second) {
		t.Error("the code is loaded twice")
	}
	compiled := files(t, inputs)
	if len(compiled) != 1 {
		t.Fatalf("the compiler ran %d times, want 1", len(compiled))
	}
	if input, err := os.ReadFile(compiled[0]); err != nil || strings.Contains(string(input), "anna") {
		t.Errorf("the compiler of shared code saw a tenant's data, or: %v", err)
	}
}

func TestAModuleIsNotDraftedIfItsCodeIsCompiled(t *testing.T) {
	e := open(t, wasm.Config{CacheDir: t.TempDir(), CompileTimeout: compileTimeout, Drafts: true})
	if _, err := e.Draft(t.Context(), withData("anna", 0)); err != nil {
		t.Fatal(err)
	}
	load(t, e, withData("anna", 0), wasm.Limits{})
	if _, err := e.Draft(t.Context(), withData("bert", 0)); !errors.Is(err, wasm.ErrInterpreter) {
		t.Errorf("got %v", err)
	}
}

func TestTheTimeLimitStartsWithTheTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := open(t, wasm.Config{CacheDir: t.TempDir(), CompileTimeout: time.Minute})
		go func() {
			_, _ = e.Load(t.Context(), wasm.Digest(nil), func() ([]byte, error) { time.Sleep(time.Hour); return nil, errGone }, wasm.Limits{})
		}()
		synctest.Wait()
		began := time.Now()
		_, err := e.Prepare(t.Context(), []byte("no module"))
		if r, ok := errors.AsType[*wasm.Refusal](err); !ok || r.Code != wasm.NotWASM || time.Since(began) != time.Hour {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestOtherInstructionsAreOtherCode(t *testing.T) {
	e := newEngine(t)
	other := sharing("anna", 0).fn(void, "", "")
	if wasm.SameProgram(load(t, e, withData("anna", 0), wasm.Limits{}), load(t, e, other.bytes(), wasm.Limits{})) {
		t.Error("different functions share a program")
	}
}

func TestAModuleThatChangesItsTableKeepsItsData(t *testing.T) {
	a := sharing("anna", 0).table(0).raw(void, "", unhex("41 00 d0 70 26 00 0b")) // table.set
	if got := call(t, instance(t, load(t, newEngine(t), a.bytes(), wasm.Limits{}), nil), "mine"); !strings.HasPrefix(got, "anna") {
		t.Errorf("it answered %q", got)
	}
}

func TestALoadedModuleOutlivesItsFile(t *testing.T) {
	dir, b := t.TempDir(), withData("anna", 0)
	m := load(t, open(t, wasm.Config{CacheDir: dir}), b, wasm.Limits{})
	path := files(t, filepath.Join(dir, "prepared"))[0]
	for _, change := range []func() error{
		func() error { return os.Remove(path) },
		func() error { return os.WriteFile(path, []byte("another file"), 0o600) },
	} {
		if err := change(); err != nil {
			t.Fatal(err)
		}
		if got := call(t, instance(t, m, nil), "mine"); !strings.HasPrefix(got, "anna") {
			t.Errorf("it answered %q", got)
		}
	}
}

func TestUncachedCodeLeavesWithItsLastUser(t *testing.T) {
	e, b := open(t, wasm.Config{CacheDir: t.TempDir()}), guest(t, "control")
	var modules [2]*wasm.Module
	for i := range modules {
		var err error
		if modules[i], err = e.Load(uncached.Context(t.Context()), wasm.Digest(b), func() ([]byte, error) { return b, nil }, wasm.Limits{}); err != nil {
			t.Fatal(err)
		}
	}
	for _, m := range modules {
		i, err := m.NewInstance(t.Context(), nil, nil) // fails if the other module has closed the code
		if err != nil {
			t.Fatal(err)
		}
		i.Close()
		if err := m.Close(); err != nil || wasm.UnusedCode(e) != 0 {
			t.Errorf("%d bytes of code stay loaded; error %v", wasm.UnusedCode(e), err)
		}
	}
}

func TestUnusedCodeStaysLoadedWithinItsBudget(t *testing.T) {
	dir := t.TempDir()
	modules := map[string][]byte{"used": guest(t, "control"), "old": withData("anna", 0), "recent": sharing("anna", 0).fn(void, "", "").bytes()}
	first := open(t, wasm.Config{CacheDir: dir})
	load(t, first, modules["used"], wasm.Limits{})
	for _, b := range modules {
		if _, err := first.Prepare(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		// Unused code gets a sixteenth, which is not enough for two.
		limit := 16 * (wasm.UnusedCode(first) - 1)
		budget := membudget.New(membudget.Config{Limit: limit, Free: func() int64 { return 0 }, Log: slog.New(slog.DiscardHandler)})
		e := open(t, wasm.Config{CacheDir: dir, Memory: budget})
		load(t, e, modules["used"], wasm.Limits{})
		isLoaded := func(name string) bool {
			m, err := e.Load(t.Context(), wasm.Digest(modules[name]), func() ([]byte, error) { return nil, errGone }, wasm.Limits{})
			return err == nil && m.Close() == nil
		}
		if !isLoaded("old") || !isLoaded("recent") || os.RemoveAll(filepath.Join(dir, "code")) != nil {
			t.Fatal("cannot load the modules")
		}
		if old, recent := isLoaded("old"), isLoaded("recent"); old || !recent {
			t.Errorf("old is loaded: %v; recent is loaded: %v", old, recent)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := budget.Run(ctx); err != nil || isLoaded("recent") || !isLoaded("used") {
			t.Errorf("with tight memory, recent is loaded: %v; used is loaded: %v; %v", isLoaded("recent"), isLoaded("used"), err)
		}
	})
}

func TestCodeThatDoesNotFitIsNotCompiledAgain(t *testing.T) {
	cfg, b := wasm.Config{CacheDir: sharedCache(t), CompileTimeout: compileTimeout}, standardGuest(t)
	if _, err := open(t, cfg).Prepare(t.Context(), b); err != nil {
		t.Fatal(err)
	}
	cfg.Memory = membudget.New(membudget.Config{Limit: 1 << 20, Free: func() int64 { return 0 }})
	_, err := open(t, cfg).Load(t.Context(), wasm.Digest(b), func() ([]byte, error) { return nil, errGone }, wasm.Limits{})
	if !errors.Is(err, membudget.ErrNoMemory) {
		t.Errorf("got %v", err)
	}
}

func TestGrownCountsMemoryBeyondTheImage(t *testing.T) {
	a := hostileGuest("local.get 0 memory.grow 0 drop i32.const 8")
	a.custom = section(0, text("weir:snapshot"))
	i := instance(t, load(t, newEngine(t), a.bytes(), wasm.Limits{}), nil)
	call(t, i, "xx")
	if i.Grown() != 2<<16 {
		t.Errorf("after 2 more pages, it has grown by %d bytes", i.Grown())
	}
}
