package jobmanager

import (
	"context"
	"errors"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/internal/hosthealth"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// dismissalTime is how long a standby leaves a complaint for the leader to dismiss.
const dismissalTime = 3 * time.Second

// ErrLeaderChanged is returned by Lead if the leadership that it was to replace is not the latest.
var ErrLeaderChanged = errors.New("another JobManager has become the leader")

// AwaitFailedLeader is for a standby JobManager. It returns when the leader has stopped working for
// its TaskManagers and this process could do better, whatever the election says. The caller then
// passes the returned number to Lead as Leadership.Replaces. process names the caller, and the only
// error is that of ctx.
func AwaitFailedLeader(ctx context.Context, storage checkpoint.Storage, process string) (leadership uint64, cause string, err error) {
	var seen hosthealth.Complaint
	var due time.Time
	for backoff.Sleep(ctx, hosthealth.Tick) {
		complaint, latest, err := currentComplaint(ctx, storage)
		expired := !time.Now().Before(due)
		if err == nil && complaint.About(latest) {
			err = hosthealth.Try(ctx, func(ctx context.Context) error { return hosthealth.CheckWrite(ctx, storage, process) })
		}
		switch {
		case err != nil:
			due = time.Now().Add(hosthealth.SettleTime) // the outage may have been the leader's too
		case !complaint.About(latest):
		case *complaint != seen || latest != leadership: // the leader's time counts from a write that worked
			seen, leadership = *complaint, latest
			due = time.Now().Add(max(dismissalTime, time.Until(due)))
		case expired:
			return leadership, seen.Cause, nil
		}
	}
	return 0, "", ctx.Err()
}

// currentComplaint returns the stored complaint and, if there is one, the latest leadership.
func currentComplaint(ctx context.Context, storage checkpoint.Storage) (complaint *hosthealth.Complaint, latest uint64, err error) {
	err = hosthealth.Try(ctx, func(ctx context.Context) (err error) {
		complaint, err = hosthealth.ReadComplaint(ctx, storage)
		if complaint != nil {
			latest, err = LatestLeadership(ctx, storage)
		}
		return err
	})
	return complaint, latest, err
}

// Fit returns an error if this JobManager cannot do its work as the leader, and a standby might. It
// needs Config.Replaced.
func (m *Manager) Fit() error { return m.fitness.Err() }

// pinged responds to a TaskManager's check, or acts on its news of a later leader.
func (m *Manager) pinged(ctx context.Context, from string, p *wire.Ping) {
	switch {
	case p.Leader <= m.fitness.Number:
		m.endpoint.Send(from, m.fitness.Respond(from, p))
	case m.config.Replaced == nil:
	default:
		m.background.Go(func() error { // Config.Superseded ends the term if the storage confirms the news
			if err := hosthealth.Try(ctx, m.leader.Check); err != nil && ctx.Err() == nil {
				m.config.Replaced()
			}
			return nil
		})
	}
}

// slowWrites reports whether a job's commit is slow or has just failed.
func (m *Manager) slowWrites() bool {
	for _, h := range m.jobs.All() {
		if h.CommitTrouble(hosthealth.SlowWrite) {
			return true
		}
	}
	return false
}
