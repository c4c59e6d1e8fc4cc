package wire

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestPagedMapsAreKeptOffOlderTaskManagers(t *testing.T) {
	older, current := &Peer{Level: 1}, &Peer{Level: 1, Features: SupportedFeatures()}
	flat, paged := &Deploy{Manifest: &checkpoint.Manifest{}}, &Deploy{Manifest: &checkpoint.Manifest{PagedMaps: true}}
	if older.refuse(flat) != nil || current.refuse(paged) != nil {
		t.Error("a TaskManager that can read the state was refused")
	}
	if failed, ok := older.refuse(paged).(*Failed); !ok || !strings.Contains(failed.Error, "paged-maps") {
		t.Errorf("got %+v, want a refusal", failed)
	}
}
