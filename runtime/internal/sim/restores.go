package sim

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/workload"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// accountType is the function whose keys are erased. Each key gets one request.
	accountType    = "sim/account"
	accountEntries = 3 // two values and a timer
	maxAccounts    = 9
)

func (p *plan) prepareRestores(r *rand.Rand) {
	p.points = functions.RestorePoints{Every: time.Second, KeepFor: pick(r, 2*time.Second, time.Hour)}
	p.events = max(p.events, 25)
}

func accountFunctions(*world) runtimetest.Module {
	return runtimetest.Module{{Type: accountType, States: []string{"name", "mail"}, Run: openAccount}}
}

// restoreModel is what the committed manifests imply.
type restoreModel struct {
	accounts  []string          // that were ever committed
	erasedAt  map[string]uint64 // the manifest that removed an account
	requested []string          // erasures, whatever their outcome
	states    []map[stateKey][]byte
	undone    map[string]int // by topic, the published records whose cause a restore has undone

	replaying, damaged bool     // of the last state; see checkDiaries
	confirmed          []string // erasures that the user has seen succeed; guarded by world.mu
}

func openAccount(c *runtimetest.Call) error {
	c.Set(0, []byte("name"))
	c.Set(1, []byte("mail"))
	c.SendLater(accountType, c.Key, []byte("reminder"), forever, "reminder")
	return nil
}

func accountKey(n int) string { return fmt.Sprintf("account-%d.", n) }

func (w *world) requestAccount() {
	n := w.left["accounts"] - 1
	w.clients.Go(func() {
		if w.scheduler.hold(nil, client, "client/"+accountKey(n)) != died {
			_, _ = w.dispatch(n, requestTimeout, &router.Call{Namespace: "default", Type: accountType, Key: []byte(accountKey(n))}) // it may be lost
		}
	})
}

func (w *world) restore() {
	p, choice := w.front.Load(), w.random.IntN(1<<10)
	w.wishFor("restore", func(ctx context.Context, jobs *jobmanager.Manager) error {
		list, err := jobs.RestorePoints(ctx, jobName)
		if err != nil || len(list.Points) == 0 {
			return err
		}
		if err := p.comes("restore"); err != nil {
			return err
		}
		_, err = jobs.Restore(ctx, jobName, jobmanager.RestoreRequest{At: fmt.Sprint(list.Points[choice%len(list.Points)].Checkpoint), ErasedRecords: "skip", Options: replayOptions})
		return err
	})
}

func (w *world) erase() {
	if len(w.undo.accounts) == 0 {
		return
	}
	request := jobmanager.Erasure{Function: typeName(accountType), Keys: []string{pick(w.random, w.undo.accounts...)}, Purge: w.random.IntN(2) == 0}
	w.undo.requested = append(w.undo.requested, request.Keys...)
	w.wishFor(fmt.Sprint("erase ", request.Keys, ", purge ", request.Purge), func(ctx context.Context, jobs *jobmanager.Manager) error {
		_, err := jobs.Erase(ctx, jobName, request)
		if err == nil {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.undo.confirmed = append(w.undo.confirmed, request.Keys...)
		}
		return err
	})
}

// rewritten reports whether the JobManager has changed the content of the previous manifest.
func rewritten(m, last *checkpoint.Manifest) bool {
	return !m.Epoch && m.LastEpoch() != last.LastEpoch()
}

// checkRewrite checks that a restore gives an earlier state, that an erasure removes whole accounts
// and nothing else, and that no erased account returns.
func (w *world) checkRewrite(m, last *checkpoint.Manifest) {
	if !w.plan.has("restores") || last == nil || !m.Epoch && !rewritten(m, last) {
		return
	}
	u := &w.undo
	values, err := w.state(m)
	if err != nil {
		w.violate("cut", "manifest %d: %v", m.Number, err)
		return
	}
	earlier := u.states
	u.states = append(u.states, values)
	w.checkAccounts(m, values)
	w.checkDiaries(m, values)
	if m.Epoch {
		return
	}
	before := earlier[len(earlier)-1]
	if m.Restored == last.Restored {
		w.reach("erasure")
		earlier = earlier[len(earlier)-1:]
		for _, key := range u.accounts {
			if entriesOf(before, key) > entriesOf(values, key) {
				u.erasedAt[key] = m.Number
			}
		}
	} else {
		w.reach("restore")
		for topic, n := range w.outputOf(before) {
			u.undone[topic] += n - w.outputOf(values)[topic]
		}
	}
	if !slices.ContainsFunc(earlier, func(old map[stateKey][]byte) bool { return w.equalApartFromErasures(old, values) }) {
		w.violate("rewrite", "manifest %d has a state that the job never had", m.Number)
	}
}

func (w *world) equalApartFromErasures(old, values map[stateKey][]byte) bool {
	old = maps.Clone(old)
	for _, key := range w.undo.requested {
		if entriesOf(values, key) == 0 {
			maps.DeleteFunc(old, func(k stateKey, _ []byte) bool { return strings.Contains(k.key, key) })
		}
	}
	return maps.EqualFunc(old, values, slices.Equal)
}

func (w *world) checkAccounts(m *checkpoint.Manifest, values map[stateKey][]byte) {
	u := &w.undo
	w.mu.Lock()
	confirmed := u.confirmed
	w.mu.Unlock()
	for n := range maxAccounts {
		key := accountKey(n)
		switch entries := entriesOf(values, key); {
		case entries == 0:
		case entries != accountEntries:
			w.violate("rewrite", "manifest %d has %d entries of %s", m.Number, entries, key)
		case u.erasedAt[key] != 0 || slices.Contains(confirmed, key):
			w.violate("rewrite", "manifest %d has %s, which was erased", m.Number, key)
		case !slices.Contains(u.accounts, key):
			u.accounts = append(u.accounts, key)
		}
	}
}

func entriesOf(values map[stateKey][]byte, account string) (n int) {
	for k := range values {
		if strings.Contains(k.key, account) {
			n++
		}
	}
	return n
}

// outputOf returns how many records a state has caused, by topic.
func (w *world) outputOf(values map[stateKey][]byte) map[string]int {
	have, records := w.counts(values), map[string]int{workload.Effects: 0, workload.Acks: 0}
	for _, n := range have.counters {
		records[workload.Effects] += n
	}
	for _, n := range have.sources {
		records[workload.Acks] += n
	}
	return records
}

// judgeRestores checks that each committed invocation has published once, and that every restore
// point still has its files.
func (w *world) judgeRestores() {
	for topic, want := range w.outputOf(w.undo.states[len(w.undo.states)-1]) {
		if got := w.count(topic); got != want {
			w.violate("history", "%s has %d records apart from %d undone ones, want %d", topic, got, w.undo.undone[topic], want)
		}
	}
	w.wishFor("read the restore points", func(ctx context.Context, jobs *jobmanager.Manager) error {
		list, err := jobs.RestorePoints(ctx, jobName)
		for i := 0; err == nil && i < len(list.Points); i++ {
			_, err = jobs.CountState(ctx, jobName, fmt.Sprint(list.Points[i].Checkpoint))
		}
		if err != nil && !isKind(err, "unknown-checkpoint") { // it has just expired
			w.violate("retention", "%v", err)
		}
		return nil
	})
	w.until(w.idle)
	w.judgeReplay()
}
