package server

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/cmd/weir/internal/server/forward"
	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// lookupLimit is how long a standby that cannot reach the storage may delay a response.
const lookupLimit = 2 * time.Second

// leaderLookup reads the latest leadership. After a failure it returns that error at once, and retries
// in the background, so that requests can still be forwarded to the last known leader without delay.
type leaderLookup struct {
	storage  checkpoint.Storage
	failure  atomic.Pointer[error]
	retrying atomic.Bool
}

func (l *leaderLookup) find(ctx context.Context) (*jobmanager.Leadership, error) {
	failure := l.failure.Load()
	if failure == nil {
		return l.read(ctx)
	}
	if l.retrying.CompareAndSwap(false, true) {
		go func() {
			defer l.retrying.Store(false)
			_, _ = l.read(ctx)
		}()
	}
	return nil, *failure
}

func (l *leaderLookup) read(ctx context.Context) (*jobmanager.Leadership, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupLimit)
	defer cancel()
	leader, err := jobmanager.Leader(ctx, l.storage)
	if ctx.Err() != nil && err != nil {
		l.failure.Store(&err)
	} else {
		l.failure.Store(nil)
	}
	return leader, err
}

// newStandby returns the control API of a JobManager that is not the leader.
func (l *leading) newStandby(api deploy.Config) *forward.Handler {
	leader := (&leaderLookup{storage: l.member.storage}).find
	local := deploy.Standby(api, leader)
	var address string
	return forward.New(local, l.security.certs, func(ctx context.Context) string {
		switch last, err := leader(ctx); {
		case err != nil: // a storage outage is not a failover, and must not end forwarded requests
		case last == nil || last.RPC == l.member.address:
			address = "" // the local handler reports the reason
		default:
			address = forward.Address(last.Control, last.RPC)
		}
		return address
	})
}

// warnIfUnreachable warns if standbys on other hosts could not forward requests to this JobManager.
func (l *leading) warnIfUnreachable() {
	if l.elector != nil && forward.Address(l.control, l.member.address) == "" {
		l.Log.Warn("--listen is a loopback address but --rpc is not, so standbys cannot forward requests to this JobManager; "+
			"set --listen to an address that they can reach, and turn on authentication", "listen", l.control, "rpc", l.member.address)
	}
}
