package main

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestTailPrintsUserDataAsText(t *testing.T) {
	const raw = "a\x1b[2J\nb"
	address, value := jobmanager.KeyAddress{Function: "t/a", Key: raw}, jobmanager.Payload{Text: raw, Size: 16_000_000, Truncated: true}
	got := invocationText(&jobmanager.Invocation{
		KeyAddress: address, Sender: &address, Input: jobmanager.Payload{Bytes: []byte{0xff}}, Error: raw,
		States:  []jobmanager.StateChange{{Name: "m", Entry: &value, After: &jobmanager.Payload{}, Changed: true}},
		Effects: []jobmanager.Effect{{Kind: "timer", To: &address, Token: raw, Value: &value}},
		Logs:    []jobmanager.InvocationLog{{Level: "info", Text: raw}},
	})
	if strings.Contains(got, "\x1b") || strings.Count(got, "\n") != 6 {
		t.Errorf("control characters were printed: %q", got)
	}
	for _, want := range []string{`input   "\xff"`, `MB)]: (none) -> ""`} {
		if !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
}
