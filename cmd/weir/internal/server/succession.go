package server

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/election"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// rejoinDelay is how long a JobManager that was replaced for a fault stays out of the election, so
// that its successor wins it.
const rejoinDelay = 10 * time.Second

// candidacy is a JobManager's part in the election, for one term. It continues in the background if
// the JobManager replaces a failed leader without having won.
type candidacy struct {
	won, lost chan struct{}
	ended     chan struct{} // closed when the process has left the election
	err       error         // why it could not join; set before ended is closed
	resign    func()
}

// standForElection joins the election after a delay.
func standForElection(ctx context.Context, elector election.Elector, delay time.Duration) *candidacy {
	// The place is held until the roles have stopped, even if ctx ends first.
	ctx, leave := context.WithCancel(context.WithoutCancel(ctx))
	c := &candidacy{won: make(chan struct{}), lost: make(chan struct{}), ended: make(chan struct{})}
	c.resign = func() { leave(); <-c.ended }
	go func() {
		defer close(c.ended)
		if !backoff.Sleep(ctx, delay) {
			return
		}
		lost, resign, err := elector.Campaign(ctx)
		if c.err = err; err != nil {
			return
		}
		defer resign()
		close(c.won)
		select {
		case <-lost:
			close(c.lost)
			<-ctx.Done()
		case <-ctx.Done():
		}
	}()
	return c
}

// awaitTurn returns when this JobManager is to lead: because it is elected, or because the leader has
// failed. In the second case it returns the number of that leadership.
func (l *leading) awaitTurn(ctx context.Context, c *candidacy) (replaces uint64, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	failed := make(chan uint64, 1)
	go func() { // not joined, because a hung mount would block it
		if number, cause, err := jobmanager.AwaitFailedLeader(ctx, l.member.storage, l.member.address); err == nil {
			l.Log.Warn("the leader cannot do its work; taking over", "leadership", number, "err", cause)
			failed <- number
		}
	}()
	select {
	case <-ctx.Done():
		return 0, ctx.Err()
	case replaces = <-failed:
		return replaces, nil
	case <-c.won:
		return 0, nil
	case <-c.ended:
		return 0, usererr.New(fmt.Sprintf("cannot join the leader election: %v", c.err), "check --"+config.KeyHA+" and this process's permissions")
	}
}
