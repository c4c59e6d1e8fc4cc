package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/testenv/etcdserver"
)

// The ways in which one of several JobManagers is chosen.
const byFile, byKafka, byEtcd = "file", "kafka", "etcd"

var elections = []string{byFile, byKafka, byEtcd}

// etcdMembers are so many that one may die.
const etcdMembers = 3

// startElection brings what the JobManagers agree through, and says how they name it.
func (w *world) startElection(ctx context.Context) (highAvailability string, err error) {
	switch w.election {
	case byKafka:
		return w.election, nil
	case byEtcd:
		say("starting an etcd of %d members", etcdMembers)
		dir := filepath.Join(w.dir, w.election)
		if err := os.Mkdir(dir, 0o700); err != nil {
			return "", err
		}
		if w.machines == nil {
			w.etcd, err = etcdserver.Start(ctx, dir, etcdMembers, nil)
		} else {
			w.etcd, err = etcdserver.StartAt(ctx, dir, w.machines.etcdPlaces())
		}
		if err != nil {
			return "", err
		}
		return "etcd://" + strings.Join(w.etcd.Addresses(), ","), nil
	}
	return "file:" + filepath.Join(w.dir, "leader.lock"), nil
}

// usualEtcdAway is twenty of the leases that etcd gives a leader, and twice as long as tasks go on without one.
const usualEtcdAway = time.Minute

// withoutEtcd kills all members of etcd for a while. Whoever leads goes on, and jobs commit.
func (w *world) withoutEtcd(ctx context.Context) error {
	if w.etcd == nil {
		return nil
	}
	if err := w.findLeader(ctx); err != nil { // nobody is chosen meanwhile
		return err
	}
	say("no etcd for %v", w.etcdAway)
	if err := w.etcd.Stop(); err != nil {
		return err
	}
	if err := pause(ctx, w.etcdAway); err != nil {
		return err
	}
	before := w.came.Load()
	if err := w.await(ctx, func() (bool, error) { return w.came.Load() > before, nil }); err != nil {
		return fmt.Errorf("while no member of etcd lived: %w", err)
	}
	return w.etcd.Restart(ctx, w.etcd.All()...)
}

// withoutMember does something to the cluster. Where the broker died before, a member of etcd is dead meanwhile.
func (w *world) withoutMember(ctx context.Context, f *fault, do func() error) error {
	if w.etcd == nil || !f.broker {
		return do()
	}
	member := f.victim % etcdMembers
	if err := w.etcd.Kill(member); err != nil {
		return err
	}
	if err := do(); err != nil {
		return err
	}
	return w.etcd.Restart(ctx, member)
}
