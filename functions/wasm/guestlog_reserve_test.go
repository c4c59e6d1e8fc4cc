package wasm

import (
	"testing"

	"github.com/weir-run/weir/sdk/abi"
)

func TestRoutineOutputLeavesRoomForSomeWarnings(t *testing.T) {
	written := map[string]int{}
	l := logBook{limit: 16 * (logLineCost + 1), write: func(_ int, text []byte) { written[string(text)]++ }}
	l.left = l.limit
	for range 100 {
		l.line(abi.LogInfo, []byte("i"))
	}
	for range 100 {
		l.line(abi.LogWarn, []byte("w"))
	}
	if written["i"] != 16 || written["w"] != 2 {
		t.Errorf("got %v, want 16 routine lines and 2 warnings", written)
	}
}
