package wasm_test

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
)

func TestProfile(t *testing.T) {
	binary := standardGuest(t)
	m := load(t, newEngine(t), binary, wasm.Limits{Fuel: 50e6})
	plain, sampled := instance(t, m, nil), instance(t, m, nil)
	plain.SetTime(1, 1)
	sampled.SetTime(1, 1)
	var p wasm.Profile
	in := "j[" + strings.Repeat(`"text",`, 500) + "1]"
	if out, err := sampled.CallProfiled([]byte(in), &p); err != nil || string(out) != call(t, plain, in) {
		t.Fatalf("got %.80q, %v", out, err)
	}
	if got, want := sampled.Fuel(), plain.Fuel(); got > want || got < want-want/1000 {
		t.Errorf("a sampled call spent %d fuel, want %d without its yields", got, want)
	}
	// An instance always samples its first call.
	if _, err := instance(t, m, nil).CallProfiled([]byte("r"), &p); err != nil {
		t.Fatal(err)
	}
	if _, err := instance(t, m, nil).CallProfiled([]byte("l"), &p); !errors.Is(err, wasm.ErrFuel) {
		t.Errorf("endless loop: got %v", err)
	}
	stripped := bytes.ReplaceAll(binary, []byte("\x04name"), []byte("\x04none"))
	samples := p.Take(stripped)
	for _, want := range [][2]string{{"fmt.(*pp).printValue", "fmt.(*pp).doPrint"}, {"[host] random_get", "syscall.random_get"}} {
		if !slices.ContainsFunc(samples, func(s wasm.Sample) bool {
			callee := slices.Index(s.Stack, want[0])
			return s.Count > 0 && callee >= 0 && slices.Contains(s.Stack[callee:], want[1])
		}) {
			t.Errorf("no sample has %s below %s; the first are %v", want[0], want[1], samples[:min(len(samples), 3)])
		}
	}
}
