package wasm_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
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

func TestUnusedCodeStaysLoadedWithinItsBudget(t *testing.T) {
	dir := t.TempDir()
	e := open(t, wasm.Config{CacheDir: dir})
	old, recent, used := withData("anna", 0), sharing("anna", 0).fn(void, "", "").bytes(), guest(t, "control")
	load(t, e, used, wasm.Limits{})
	for _, b := range [][]byte{recent, old, recent} {
		if _, err := e.Prepare(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(wasm.EvictOneByte(e), os.RemoveAll(filepath.Join(dir, "code"))); err != nil {
		t.Fatal(err)
	}
	for name, b := range map[string][]byte{"old": old, "recent": recent, "used": used} {
		m, err := e.Load(t.Context(), wasm.Digest(b), func() ([]byte, error) { return nil, errGone }, wasm.Limits{})
		if err == nil {
			closing(t, m)
		}
		if evicted := errors.Is(err, errGone); evicted != (name == "old") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
