package publisher

import (
	"context"
	"errors"
	"testing"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

type markedLane struct {
	router.Lane
	marker uint64
}

func (l markedLane) Recover(_ context.Context, _ bool, last uint64, _ []byte, _ []router.Pending) error {
	if l.marker > last {
		return router.ErrMarker
	}
	return nil
}

func TestFailedAttemptsDoNotHideANewerMarker(t *testing.T) {
	// Manifests 8 to 20 each started an attempt from epoch 7.
	d := &wire.Deploy{Manifest: &checkpoint.Manifest{Number: 20, Snapshots: []checkpoint.FileRef{{Number: 7}}}}
	for marker, want := range map[uint64]error{7: nil, 8: router.ErrMarker} {
		if err := recoverLane(t.Context(), d, &laneRecovery{own: true}, markedLane{marker: marker}, nil); !errors.Is(err, want) {
			t.Errorf("marker %d: got %v, want %v", marker, err, want)
		}
	}
}
