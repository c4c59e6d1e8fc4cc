package wire

import (
	"testing"

	"github.com/weir-run/weir/router"
)

func TestOlderPeerGetsNoPolls(t *testing.T) {
	older, poll := &Peer{}, &Call{ID: 7, Watch: &router.Watch{ID: 1}}
	if reply, ok := older.refuse(poll).(*Reply); !ok || reply.ID != 7 || reply.Problem.Type != router.ProblemWatchUnsupported {
		t.Errorf("a poll for an older peer got %+v", reply)
	}
	if response := older.refuse(&Call{ID: 8}); response != nil {
		t.Errorf("a plain call got %+v", response)
	}
}
