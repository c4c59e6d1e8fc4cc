package keyhistory

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

func TestMarkersAreTheRestoresThatLedToACheckpoint(t *testing.T) {
	record := &registry.Record{
		Points:  []registry.Point{{Checkpoint: 5}, {Checkpoint: 20}, {Checkpoint: 30}},
		Returns: []registry.Return{{From: 10, To: 5}, {From: 20, To: 5}, {From: 30, To: 25}},
	}
	for _, back := range record.Returns {
		record.Rewrites = append(record.Rewrites, registry.Rewrite{Checkpoint: back.From + 1, Time: time.Unix(int64(back.From), 0)})
	}
	for checkpoint, want := range map[uint64]string{
		10: "1 23 ", 20: "1 10:undo=0 23 ", 30: "1 20:undo=20 23 ", 31: "1 20:undo=20 23 30:undo=30 ",
	} {
		got := ""
		for _, e := range withRestores([]HistoryEntry{{Time: time.Unix(1, 0)}, {Time: time.Unix(23, 0)}}, record, checkpoint) {
			got += fmt.Sprint(e.Time.Unix())
			if e.Kind == "job-restore" {
				got += fmt.Sprintf(":undo=%d", e.Undo)
			}
			got += " "
		}
		if got != want {
			t.Errorf("checkpoint %d: got %q, want %q", checkpoint, got, want)
		}
	}
}

func TestHideValuesLeavesNoValue(t *testing.T) {
	secret := func() *wire.Payload { return &wire.Payload{Text: "secret", Bytes: []byte{1}, Size: 6} }
	h := KeyHistory{Entries: []HistoryEntry{{Kind: "gap"}, {Invocation: &wire.Invocation{
		Input: *secret(), Error: "secret", Logs: []wire.InvocationLog{{Text: "secret"}},
		States:  []wire.StateChange{{Name: "total", Entry: secret(), Before: secret(), After: secret()}},
		Effects: []wire.Effect{{Token: "secret", Key: secret(), Value: secret()}},
	}}}}
	h.HideValues()
	shown, err := json.Marshal(h)
	if text := string(shown); err != nil || strings.Contains(text, "secret") || strings.Contains(text, `"bytes"`) || !strings.Contains(text, "total") {
		t.Errorf("a viewer gets %s: %v", shown, err)
	}
}
