package eventlog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/jobmanager/internal/smallfile"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// historyPrefix is the root of all event files: history/<uid>/<claim>-<write>.
	historyPrefix = "history/"
	// retryDelay is the pause after a failed read or write.
	retryDelay = 5 * time.Second
	// FlushTimeout bounds Flush and AwaitLoaded.
	FlushTimeout = time.Second
	// syncTimeout bounds Sync.
	syncTimeout = 10 * time.Second
	// maxHistoryFile bounds reads. JSON escaping can turn one byte into six.
	maxHistoryFile = 8 * maxHistoryBytes
	// readAttempts bounds the retries for a file that was replaced between listing and opening.
	readAttempts = 8

	historyFormat = 1
	historyWord   = "weir-history" // of checkpoint.SealText
)

// Log is the event history of one job. Events are kept in memory. While some are unsaved, a
// goroutine writes all of them to a new file and deletes the previous one.
//
// A file's name starts with its writer's claim: the sequence of a job record that only that
// JobManager could write. A new leader continues from the newest file under a higher claim, so
// later writes of a replaced leader are never read.
type Log struct {
	storage checkpoint.Storage
	prefix  string
	log     *slog.Logger
	first   []Event // initial events, if there is no file

	// Owned by the writer goroutine.
	under  uint64   // claim in the names of its files
	writes uint64   // writes attempted under that claim
	files  []string // files to delete after the next write

	mu      sync.Mutex // guards the fields below
	events  []Event    // the oldest first
	saved   uint64     // number of the last stored event
	loaded  bool       // events includes the stored ones
	claim   uint64     // 0 disables writes: the job is not claimed
	busy    bool       // the writer is running
	failing bool       // its last attempt failed
	closed  bool       // the job is deleted
	stop    context.CancelFunc
	changed chan struct{} // closed and replaced on every change
}

// Prefix returns the storage prefix of a job's events.
func Prefix(uid string) string { return historyPrefix + uid + "/" }

// New returns the log of a job. If the storage has no events, the log starts with first.
func New(storage checkpoint.Storage, uid string, first []Event, log *slog.Logger) *Log {
	return &Log{storage: storage, prefix: Prefix(uid), log: log, first: first, changed: make(chan struct{})}
}

// change runs do under the lock and wakes all waiters.
func (l *Log) change(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do()
	close(l.changed)
	l.changed = make(chan struct{})
}

// wait blocks until is, called under the lock, returns true, or ctx ends or over is closed.
func (l *Log) wait(ctx context.Context, over <-chan struct{}, is func() bool) {
	for {
		l.mu.Lock()
		done, changed := is(), l.changed
		l.mu.Unlock()
		if done {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		case <-over:
			return
		}
	}
}

// AwaitLoaded waits briefly for the stored events to be read.
func (l *Log) AwaitLoaded(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, FlushTimeout)
	defer cancel()
	l.wait(ctx, nil, func() bool { return l.failing || l.loaded })
}

// Flush waits briefly for the writer to finish or fail.
func (l *Log) Flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, FlushTimeout)
	defer cancel()
	l.wait(ctx, nil, func() bool { return l.failing || l.loaded && !l.busy })
}

// Sync waits until all events so far are stored, and reports whether they are.
func (l *Log) Sync(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	l.wait(ctx, nil, func() bool { return l.loaded || l.failing || l.closed }) // loading renumbers the events
	l.mu.Lock()
	last := lastNumber(l.events)
	l.mu.Unlock()
	has := false
	l.wait(ctx, nil, func() bool { has = l.loaded && l.saved >= last; return has || l.failing || l.closed })
	return has
}

// Append adds events. They are stored only while claim is not 0.
func (l *Log) Append(events []Event, claim uint64) {
	l.change(func() {
		for _, e := range events {
			l.events = extend(l.events, e)
		}
		l.claim = claim
	})
}

// Persist starts the writer in background if there is anything to read or write.
func (l *Log) Persist(ctx context.Context, background *errgroup.Group) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.busy || !l.due() {
		return
	}
	ctx, l.stop = context.WithCancel(ctx)
	l.busy = true
	background.Go(func() error { l.run(ctx); return nil })
}

func (l *Log) due() bool {
	return !l.closed && (!l.loaded || l.claim > 0 && lastNumber(l.events) > l.saved)
}

// run is the writer. It exits when nothing is left to do.
func (l *Log) run(ctx context.Context) {
	defer l.stop()
	for more := true; more; {
		err := l.step(ctx)
		if err != nil && ctx.Err() == nil && !l.failing { // only this goroutine sets it
			l.log.Warn("cannot persist job events; retrying", "err", err, "retry", retryDelay)
		}
		l.change(func() { l.failing = err != nil })
		if err != nil {
			backoff.Sleep(ctx, retryDelay)
		}
		l.change(func() {
			more = ctx.Err() == nil && l.due()
			l.busy = more
		})
	}
}

// step reloads the file if the claim has changed, and then writes any unsaved events.
func (l *Log) step(ctx context.Context) error {
	l.mu.Lock()
	claim, reload := l.claim, !l.loaded || l.claim > l.under
	l.mu.Unlock()
	if reload {
		if err := l.reload(ctx); err != nil {
			return err
		}
		if claim > l.under {
			l.under, l.writes = claim, 0
		}
	}
	l.mu.Lock()
	events, due := slices.Clone(l.events), l.due() && l.claim == claim
	l.mu.Unlock()
	if !due {
		return nil
	}
	l.writes++
	name := fmt.Sprintf("%s%016d-%016d", l.prefix, claim, l.writes)
	err := smallfile.Write(ctx, l.storage, name, encodeHistory(events))
	if errors.Is(err, checkpoint.ErrExists) { // our own write in doubt; retry with the next number
		return nil
	}
	if err != nil {
		return fmt.Errorf("write events: %w", err)
	}
	l.change(func() { l.saved = lastNumber(events) })
	for _, old := range l.files {
		if old < name { // a later file belongs to a new leader
			_ = l.storage.Delete(ctx, old) // a leftover is ignored, and deleted with the job
		}
	}
	l.files = []string{name}
	return nil
}

// reload reads the newest file and appends the unsaved events to it.
func (l *Log) reload(ctx context.Context) error {
	found, names, err := l.newest(ctx)
	if errors.Is(err, checkpoint.ErrDamaged) || errors.Is(err, checkpoint.ErrNewer) { // must not fail the job
		l.log.Warn("cannot read the job's events; starting a new history", "file", names[len(names)-1], "err", err)
		err = nil
	}
	if err != nil {
		return fmt.Errorf("read events: %w", err)
	}
	l.files = names
	l.change(func() {
		saved, attempt := lastNumber(found), uint64(0)
		if saved > 0 {
			attempt = found[len(found)-1].Attempt
		} else if !l.loaded {
			for _, e := range l.first {
				found = extend(found, e)
			}
		}
		if l.loaded = true; len(found) == 0 {
			return
		}
		for _, e := range l.events {
			if e.Number > l.saved && e.Attempt >= attempt { // skip events that another leader has overtaken
				found = extend(found, e)
			}
		}
		l.events, l.saved = found, saved
	})
	return nil
}

// newest reads the newest file, and lists all.
func (l *Log) newest(ctx context.Context) (events []Event, names []string, err error) {
	for range readAttempts {
		names, err = l.storage.List(ctx, l.prefix)
		if err != nil || len(names) == 0 {
			return nil, nil, err
		}
		var body []byte
		if body, err = smallfile.Read(ctx, l.storage, names[len(names)-1], maxHistoryFile); err == nil {
			events, err = decodeHistory(body)
		}
		if !errors.Is(err, checkpoint.ErrNotExist) {
			break
		}
	}
	return events, names, err
}

// Close stops the writer permanently, so that the files can be deleted.
func (l *Log) Close(ctx context.Context) {
	l.change(func() {
		l.closed = true
		if l.busy {
			l.stop()
		}
	})
	l.wait(ctx, nil, func() bool { return !l.busy })
}

// encodeHistory returns one line of JSON and a trailer with the format, length and CRC32C.
func encodeHistory(events []Event) []byte {
	body, err := smallfile.Encode(historyWord, historyFormat, events)
	if err != nil {
		panic(fmt.Sprintf("jobmanager: encode events: %v", err))
	}
	return body
}

// decodeHistory reads what encodeHistory writes: checkpoint.ErrDamaged for anything else,
// checkpoint.ErrNewer for a later format.
func decodeHistory(b []byte) (events []Event, err error) {
	if err := smallfile.Decode(historyWord, historyFormat, b, &events); err != nil {
		return nil, err
	}
	return events, nil
}

// Await blocks until there is an event with a number above after, the log is closed, ctx ends or
// cancel is closed.
func (l *Log) Await(ctx context.Context, cancel <-chan struct{}, after uint64) {
	l.wait(ctx, cancel, func() bool { return l.closed || lastNumber(l.events) > after })
}

// After returns the events with higher numbers, oldest first. ok is false if the log is closed.
func (l *Log) After(number uint64) (events []Event, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(append([]Event{}, l.events...), func(e Event) bool { return e.Number <= number }), !l.closed
}

// LastTransition returns the event that led to the current state, or the zero Event if unknown.
func (l *Log) LastTransition() Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.loaded || len(l.events) == 0 {
		return Event{}
	}
	return l.events[stateSince(l.events)]
}

// Restarts returns the number of restarts under all JobManagers, including those of evicted events.
func (l *Log) Restarts() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return lastRestarts(l.events)
}
