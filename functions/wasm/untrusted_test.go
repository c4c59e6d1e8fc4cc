package wasm_test

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/internal/guest/stdhost"
	"github.com/weir-run/weir/internal/guest/untrusted"
	gobuild "github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/sdk/abi"
)

func restricted(t *testing.T, dir string) *wasm.Engine {
	return open(t, wasm.Config{CacheDir: dir, CompileTimeout: compileTimeout, Compiler: []string{untrusted.Mark}})
}

func TestUntrustedTenantsDoNotGetOptimizedCodeFromTheCache(t *testing.T) {
	cfg, b := wasm.Config{CacheDir: t.TempDir(), CompileTimeout: compileTimeout}, guest(t, "control")
	usual := load(t, open(t, cfg), b, wasm.Limits{})
	e := restricted(t, cfg.CacheDir)
	if e.Has(usual.Digest) {
		t.Error("the module counts as prepared")
	}
	m := load(t, e, b, wasm.Limits{})
	if m.CodeFile == usual.CodeFile || runtime.GOARCH == "amd64" && m.CodeSum == usual.CodeSum {
		t.Errorf("%s has the code of %s", m.CodeFile, usual.CodeFile)
	}
	e.Sweep(map[string]bool{m.Digest: true}, time.Now().Add(time.Hour))
	if left, _ := filepath.Glob(cfg.CacheDir + "/code/*/wazero-*/*"); len(left) != 1 || !strings.HasSuffix(left[0], m.CodeFile) {
		t.Errorf("a sweep left %q, want %s", left, m.CodeFile)
	}
}

func TestTheHostIgnoresTheLayoutsOfUntrustedTenants(t *testing.T) {
	const outside = "i32.const -8"
	for name, arguments := range map[string]string{
		"weir.value_decode":                times(4, outside),
		"weir.value_encode":                times(5, outside),
		"wasi_snapshot_preview1.sock_send": fmt.Sprintf("i32.const %d i32.const 0 i32.const 0 %s i32.const 4 ", stdhost.Descriptor, outside),
	} {
		// With more than one byte of input, the guest repeats the call without end.
		b := hostileGuest("loop void "+arguments+"call 0 drop local.get 0 i32.const 1 i32.ne br_if 0 end "+answer, name).bytes()
		limits := wasm.Unhurried(wasm.Limits{Fuel: 100_000})
		if _, err := instance(t, load(t, newEngine(t), b, limits), nil).Call([]byte("x")); !errors.Is(err, wasm.ErrTrap) {
			t.Errorf("%s by default: got %v, want a trap", name, err)
		}
		i := instance(t, load(t, restricted(t, sharedCache(t)), b, limits), nil)
		call(t, i, "x")
		if i.Fuel() < 100 || i.Fuel() > 1000 {
			t.Errorf("%s took %d units of fuel", name, i.Fuel())
		}
		if _, err := i.Call([]byte("xx")); !errors.Is(err, wasm.ErrFuel) || i.Fuel()/limits.Fuel != 100 {
			t.Errorf("%s without end: got %v after %d units of fuel", name, err, i.Fuel())
		}
	}
}

var releasedModules = flag.String("modules", "", "pattern of modules that releases have built; see tools/test-sandbox.sh")

// buildWithReleasedSDK builds testdata/tenant in edition 2 with the SDK of 0.4.0, and returns its path.
func buildWithReleasedSDK(t *testing.T) string {
	const release = "316b0c7a"
	archive := "git -C ../.. archive " + release + " go.mod go.sum sdk"
	if exec.Command("git", "cat-file", "-e", release).Run() != nil {
		t.Log("this checkout lacks release 0.4.0, so the module gets today's SDK")
		archive = "tar -C ../.. -c --exclude=node_modules --exclude=target go.mod go.sum sdk"
	}
	dir := t.TempDir()
	unpack := exec.Command("sh", "-ec", archive+` | tar -x -C "$0"
		sed 's/^func init() {/& weir.Edition(2)/' testdata/tenant/main.go >"$0/main.go"`, dir)
	compile := gobuild.Command(t.Context(), "tenant.wasm", ".")
	compile.Dir = dir
	for _, cmd := range []*exec.Cmd{unpack, compile} {
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	return filepath.Join(dir, "tenant.wasm")
}

func TestReleasedModulesGiveUntrustedTenantsEqualResults(t *testing.T) {
	pattern := *releasedModules
	if pattern == "" {
		pattern = buildWithReleasedSDK(t)
	}
	files, _ := filepath.Glob(pattern)
	if len(files) == 0 {
		t.Fatal("no module matches", pattern)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			b, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			compareWithRestricted(t, b)
		})
	}
}

// compareWithRestricted sends the same messages to a module with and without the setting.
func compareWithRestricted(t *testing.T, b []byte) {
	orders := []string{
		`{"Name":"ä<\u2028","price":1e21,"Pair":[1,2]}`, `{"Name":"\ud800"}`, "{\"Name\":\"\xff\"}", `{"Pair":[1,2,3]}`, `{"Pair":[300]}`,
		`{"Price":9007199254740993}`, `{"Name":1}`, `{"Name":"a","Name":"b"}`, `{"Items":[`, `null`, `{"At":"yesterday"}`,
		`{"Items":[{"Price":-0.10},{}],"At":"2026-01-02T03:04:05.06+02:00","More":{"b":[12345678901234567890,0.1,null],"a":{}}}`,
	}
	inputs := map[string][]string{
		"item": orders, "order": orders, "library": orders,
		"checks": {""}, "values": {""}, "apis": {"", "subtle"}, // of sdk/typescript/test/guest
	}
	limits, compared := wasm.Unhurried(wasm.Limits{}), 0
	m := load(t, newEngine(t), b, limits)
	usual, other := instance(t, m, nil), instance(t, load(t, restricted(t, sharedCache(t)), b, limits), nil)
	for index, f := range m.Functions() {
		for _, input := range inputs[f.Type.Name] {
			var batch abi.Batch
			batch.Reset(1_700_000_000_000, 1)
			batch.Group(uint16(index), []byte("key"))
			for range f.States {
				batch.State(nil, false)
			}
			batch.Message(&abi.Message{Kind: abi.KindRequest, Value: []byte(input)})
			if got, want := call(t, other, string(batch.Bytes())), call(t, usual, string(batch.Bytes())); got != want {
				t.Errorf("%s of %s:\n got %q\nwant %q", f.Type, input, got, want)
			}
			compared++
		}
	}
	if compared == 0 {
		t.Error("the module has no known function")
	}
}

func TestLargeJSONOfUntrustedTenantsFitsTheDefaultLimits(t *testing.T) {
	limits := wasm.Unhurried(wasm.Limits{Fuel: wasm.FuelFor(50 * time.Millisecond)})
	i := instance(t, load(t, restricted(t, sharedCache(t)), build(t, "values"), limits), nil)
	large := "[" + strings.Repeat(`{"SKU":"a","Qty":1,"Price":1.5},`, 1<<20/32-1) + `{"SKU":"z","Qty":2,"Price":0}]`
	if out, err := outputsOf(i, 2, large); !slices.Equal(out, []string{large}) {
		t.Errorf("the reply differs from the request: %v", err)
	}
	if i.Fuel() < limits.Fuel {
		t.Errorf("the call took only %d units of fuel, so the host has converted the value", i.Fuel())
	}
}
