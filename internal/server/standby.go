package server

import (
	"context"
	"time"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/server/forward"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// leaderLookup limits how long a standby that cannot reach the storage delays a response.
const leaderLookup = 2 * time.Second

// newStandby returns the control API of a JobManager that is not the leader.
func (l *leading) newStandby(api deploy.Config) *forward.Handler {
	leader := func(ctx context.Context) (*jobmanager.Leadership, error) {
		ctx, cancel := context.WithTimeout(ctx, leaderLookup)
		defer cancel()
		return jobmanager.Leader(ctx, l.member.storage)
	}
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
