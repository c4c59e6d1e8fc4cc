package sim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// backupModel is what outlives the cluster.
type backupModel struct {
	storage checkpoint.MemoryStorage
	taken   int
	choice  backup.Confirmation // the operator's, for repeated calls
	lost    bool                // the cluster, with its disk

	// Guarded by world.mu.
	usable   string // the last backup that has all jobs of the shop
	running  int    // backups in progress
	restored bool
}

// configureBackups lets a JobManager take and restore backups.
func (w *world) configureBackups(c *jobmanager.Config) {
	if !w.plan.has("backups") {
		return
	}
	c.Modules = moduleStore{w.sides}
	c.Backups = backup.Config{Storage: "memory", Open: func(context.Context, string, bool) (checkpoint.Storage, func() error, error) {
		return &w.backups.storage, func() error { return nil }, nil
	}}
}

// moduleStore has every module from the start. Those of the job "sim" are their own digests.
type moduleStore struct{ sides *sideJobs }

func (s moduleStore) Get(digest string) ([]byte, error) {
	if m, ok := s.sides.moduleOf(digest); ok {
		return m.bytes(), nil
	}
	return []byte(digest), nil
}

func (moduleStore) Store(context.Context, []byte) error { return nil }

// backUp starts a backup, which overlaps with what the user does next. It checks that the backup has
// the callee's side of each finished call.
func (w *world) backUp() bool {
	leader := w.front.Load().leader.Load()
	w.mu.Lock()
	running := w.backups.running
	w.mu.Unlock()
	if running > 0 || !w.established() || leader.dead.Load() {
		return false
	}
	w.backups.taken++
	name := fmt.Sprint("backup-", w.backups.taken)
	w.scheduler.note("%s", name)
	w.backups.running++
	w.clients.Go(func() {
		b, err := leader.jobs.Backups().Create(leader.ctx, "", name)
		saved := map[string]*sideCommit{}
		for i := range b.Jobs {
			saved[b.Jobs[i].Name] = w.sides.at(b.Jobs[i].Name, b.Jobs[i].Checkpoint)
		}
		whole := err == nil && saved[shopJob] != nil && (saved[booksJob] != nil || !w.plan.has("bookings"))
		if whole && saved[booksJob] != nil {
			w.checkBooked(name, saved[shopJob], saved[booksJob])
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.backups.running--
		if whole {
			w.backups.usable = name
			w.reached["backup"]++
		}
	})
	w.scheduler.settle()
	return true
}

// loseCluster destroys the cluster and its disk, and restores the shop's namespace from the last
// backup, under faults. It comes last in a run, because the job "sim" is gone afterwards.
func (w *world) loseCluster() {
	w.mu.Lock()
	usable := w.backups.usable
	w.mu.Unlock()
	if usable == "" || w.violated() {
		return
	}
	w.endAll()
	w.scheduler.note("the cluster is lost")
	w.backups.lost, w.calm, w.plan.older = true, false, ""
	w.backups.choice = pick(w.random, backup.Confirmation{}, backup.Confirmation{HoldCalls: true}, backup.Confirmation{HoldCalls: true}, backup.Confirmation{AcceptRepeats: true})
	w.disk = w.newDisk()
	w.sides.lose(shopNamespace)
	clear(w.left)
	for _, name := range []string{"kills", "purchases"} {
		w.left[name] = min(w.plan.times[name], 2)
	}
	w.stayDown(pick(w.random, 2*time.Second, 2*time.Hour))
	w.begin()
	w.left["purchases"] += 2 // they wait until the jobs are back
	w.trouble()
	w.endFaults()
	if !w.until(func() bool { return w.isRestored() && w.shopComplete() }) {
		w.violate("liveness", "the shop does not complete its purchases after a restore of %s", usable)
		return
	}
	if w.plan.has("bookings") {
		w.judgeBooks()
	}
	w.reach("restored backup")
}

func (w *world) isRestored() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.backups.restored
}

// restoreBackup restores the jobs and confirms them, or continues with that after an interruption.
// The operator may ask for holding, or accept repeats. If calls are not held, the plan warns of those
// with new or forgotten keys.
func (w *world) restoreBackup() {
	p := w.front.Load()
	w.mu.Lock()
	name := w.backups.usable
	w.mu.Unlock()
	choice := w.backups.choice
	w.wishFor("restore "+name, func(ctx context.Context, jobs *jobmanager.Manager) error {
		_, err := jobs.Backups().Restore(ctx, "", name, backup.Selection{Namespace: shopNamespace})
		if err != nil && strings.Contains(err.Error(), checkpoint.ErrExists.Error()) { // see world.restart
			err = errors.Join(err, checkpoint.ErrExists)
		}
		for _, j := range w.sides.all {
			if err := p.after("confirm", err); err != nil {
				return err
			}
			var plan backup.JobPlan
			if plan, err = jobs.Backups().Confirm(ctx, j.name, backup.Confirmation{DryRun: true, HoldCalls: choice.HoldCalls, AcceptRepeats: choice.AcceptRepeats}); isKind(err, "restore-unconfirmed") {
				err = nil // it is confirmed
				continue
			}
			if err := p.after("confirm", err); err != nil {
				return err
			}
			if j.name == shopJob {
				if !plan.HoldsCalls && (!plan.DerivesKeys || w.plan.has("quotes") || w.plan.has("shortMemory") || w.plan.has("rewinds")) {
					w.bank.noteWarning()
				}
				w.bank.noteRewind(w.shop.orders)
			}
			if plan.HoldsCalls {
				w.reach("backup holds calls")
			}
			_, err = jobs.Backups().Confirm(ctx, j.name, backup.Confirmation{
				OriginalGone: true, HoldCalls: choice.HoldCalls, AcceptRepeats: choice.AcceptRepeats || !plan.DerivesKeys && !choice.HoldCalls,
			})
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.backups.restored = err == nil
		return err
	})
}
