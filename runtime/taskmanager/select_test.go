package taskmanager

import (
	"context"
	"testing"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// Go's select chooses by chance between an end and work: in so many tries each comes first.
func TestAnAttemptThatHasEndedBeginsNothingThatWaits(t *testing.T) {
	ended, end := context.WithCancel(t.Context())
	end()
	for range 64 {
		p := &publisher{lane: idleLane{}, inbox: wire.NewInbox[publication](nil)}
		if wrong := waitsStill(ended, p.inbox, func(ctx context.Context) error { return p.run(ctx, nil) }); wrong != "" {
			t.Fatalf("an outbox %s", wrong)
		}
	}
}

// waitsStill runs a goroutine's loop with something in its inbox, and says what is wrong.
func waitsStill[T any](ctx context.Context, inbox *wire.Inbox[T], run func(context.Context) error) string {
	inbox.Put(*new(T))
	if err := run(ctx); err != nil {
		return err.Error()
	}
	if len(inbox.Take(nil)) == 0 {
		return "was begun"
	}
	return ""
}

// idleLane has nothing open.
type idleLane struct{ router.Lane }

func (idleLane) Discard(context.Context) {}
