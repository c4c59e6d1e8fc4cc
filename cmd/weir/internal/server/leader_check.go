package server

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/weir-run/weir/internal/command/config"
	roles "github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// leaderCheck lets a TaskManager connect only to the JobManager that its own storage names as the
// leader. Every release writes that record before it accepts connections.
type leaderCheck struct {
	storage  checkpoint.Storage
	name     string // of this TaskManager
	accepted atomic.Pointer[acceptedLeader]
	refusal  atomic.Pointer[error] // nil after a leader was accepted
}

type acceptedLeader struct {
	jobmanager.Leadership
	incarnation uint64
}

func leaderProcess(number uint64) string { return fmt.Sprintf("%s-%d", config.RoleJobManager, number) }

// verify implements HostConfig.Verify. Reconnecting to the same leader needs no storage.
func (c *leaderCheck) verify(ctx context.Context, peer roles.Peer) error {
	if last := c.accepted.Load(); peer.Role != config.RoleJobManager || last != nil && last.incarnation == peer.Incarnation {
		return nil
	}
	err := c.accept(ctx, peer)
	if err != nil { // the record may be too new for a cache
		if err = c.storage.Refresh(ctx, "leaders"); err == nil {
			err = c.accept(ctx, peer)
		} else {
			err = fmt.Errorf("TaskManager %s cannot read its checkpoint storage: %w", c.name, err)
		}
	}
	if err != nil {
		c.refusal.Store(&err)
	}
	return err
}

func (c *leaderCheck) accept(ctx context.Context, peer roles.Peer) error {
	stored, err := jobmanager.Leader(ctx, c.storage)
	if err != nil {
		return fmt.Errorf("TaskManager %s cannot read its checkpoint storage: %w", c.name, err)
	}
	if stored == nil {
		return fmt.Errorf("the storage of TaskManager %s has no record of %s at %s, so %w", c.name, peer.Name, peer.Address, checkpoint.ErrNotShared)
	}
	last := c.accepted.Load()
	taken := last != nil && last.Number == stored.Number && last.Since.Equal(stored.Since) // by an earlier process
	if !taken && peer.Name == leaderProcess(stored.Number) && peer.Address == stored.RPC {
		c.accepted.Store(&acceptedLeader{*stored, peer.Incarnation})
		c.refusal.Store(nil)
		return nil
	}
	err = fmt.Errorf("the storage of TaskManager %s names another leader (%s at %s) than %s at %s; unless that one was just replaced, %w",
		c.name, leaderProcess(stored.Number), stored.RPC, peer.Name, peer.Address, checkpoint.ErrNotShared)
	if last != nil && stored.Number >= last.Number { // this storage is still the previous leader's
		return roles.Objection{Cause: err}
	}
	return err
}

// recheck implements taskmanager.Config.CheckStorage.
func (c *leaderCheck) recheck(ctx context.Context) error {
	last := c.accepted.Load()
	if last == nil {
		return nil
	}
	number, err := jobmanager.LatestLeadership(ctx, c.storage)
	if err == nil && number < last.Number {
		err = fmt.Errorf("the storage of TaskManager %s no longer has the record of %s, so %w", c.name, leaderProcess(last.Number), checkpoint.ErrNotShared)
	}
	return err
}
