package wasm_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/internal/testenv/guest/guesttest"
	"github.com/weir-run/weir/sdk/abi"
)

// draw returns a number from the first function of testdata/random, on a new instance.
func draw(t *testing.T, m *wasm.Module, source string) string {
	t.Helper()
	var b abi.Batch
	b.Reset(0, 0)
	b.Group(0, []byte("key"))
	b.Message(&abi.Message{Kind: abi.KindRequest, Value: []byte(source)})
	out := call(t, instance(t, m, nil), string(b.Bytes()))
	want := m.Functions()[0].Type.String()
	reply := regexp.MustCompile("<" + want + ` (\d+)>`).FindStringSubmatch(out)
	if reply == nil {
		t.Fatalf("%s: result %q has no reply from %s", source, out, want)
	}
	return reply[1]
}

func checkSources(t *testing.T, m *wasm.Module, sources ...string) {
	t.Helper()
	for _, source := range sources {
		if a, b := draw(t, m, source), draw(t, m, source); a == b {
			t.Errorf("%s: two instances returned %s", source, a)
		}
	}
	want := fmt.Sprint(rand.NewChaCha8([32]byte{1}).Uint64())
	if got := draw(t, m, "fixed"); got != want {
		t.Errorf("a generator with a fixed seed returned %s, want %s", got, want)
	}
}

func TestRandomNumbersDifferBetweenInstances(t *testing.T) {
	// This fuel covers a call, but not initialisation, which has its own budget.
	e, b, limits := drafting(t), build(t, "random"), wasm.Unhurried(wasm.Limits{Fuel: 500_000})
	sources := []string{"v1", "v2", "maphash", "crypto", "init-clock", "init-crypto", "init-v2"}
	t.Run("compiled", func(t *testing.T) { checkSources(t, load(t, e, b, limits), sources...) })
	t.Run("cached", func(t *testing.T) { checkSources(t, load(t, newEngine(t), b, limits), sources...) })
	t.Run("interpreted", func(t *testing.T) { checkSources(t, interpret(t, e, b, limits), sources...) })
}

func TestRandomSeedsDoNotReorderFunctionsRegisteredFromAMap(t *testing.T) {
	b := guesttest.Build(t, "./testdata/random", "-ldflags=-s -X main.extra=abcdefghijklmnopqrstuvwxyz")
	m := load(t, newEngine(t), b, wasm.Limits{})
	checkSources(t, m, "v1", "v2", "maphash", "crypto", "init-clock", "init-crypto")
}

func TestAGuestWithoutRandomStateStaysPreInitialised(t *testing.T) {
	m := load(t, newEngine(t), build(t, "counter"), wasm.Limits{})
	if spent := instance(t, m, nil).Fuel(); spent != 0 {
		t.Errorf("creating an instance spent %d units of fuel", spent)
	}
}

func TestRandomBytesCannotBeDerivedFromTheBatchSeed(t *testing.T) {
	read := func() string {
		i := instance(t, load(t, newEngine(t), standardGuest(t), wasm.Limits{}), nil)
		i.SetTime(1, 1)
		return call(t, i, "r")
	}
	if a, b := read(), read(); a == b {
		t.Errorf("two engines returned %x", a)
	}
}
