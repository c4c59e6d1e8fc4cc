package loglimit

import (
	"log/slog"
	"testing"
)

func TestRoutineOutputLeavesRoomForSomeWarnings(t *testing.T) {
	written := map[string]int{}
	b := New(func(_ int, text []byte) { written[string(text)]++ }, 16*(lineCost+1))
	for range 100 {
		b.Line(int(slog.LevelInfo), []byte("i"))
	}
	for range 100 {
		b.Line(warn, []byte("w"))
	}
	if written["i"] != 16 || written["w"] != 2 {
		t.Errorf("got %v, want 16 routine lines and 2 warnings", written)
	}
}
