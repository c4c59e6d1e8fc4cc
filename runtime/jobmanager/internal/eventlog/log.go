package eventlog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/runtime/jobmanager/internal/smallfile"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// historyPrefix holds what has happened to jobs: history/<uid>/<claim>-<write>.
	historyPrefix = "history/"
	// historyRetry is the pause after a write that the storage did not take: events wait, and nobody waits for them.
	retryDelay = 5 * time.Second
	// historyPatience is how long who reads events waits until the storage has them too.
	FlushTimeout = time.Second
	// syncTimeout bounds Sync.
	syncTimeout = 10 * time.Second
	// maxHistoryFile bounds what is read back: JSON may make six bytes of one.
	maxHistoryFile = 8 * maxHistoryBytes
	// historyLooks is how often a file that is gone when it is opened is looked for again: its writer has replaced it.
	readAttempts = 8

	historyFormat = 1
	historyWord   = "weir-history" // of checkpoint.SealText
)

// history is what has happened to a job. Its events are in memory first; a goroutine, which is there only while the storage lacks some,
// writes all of them as one file, which takes the place of the one before.
//
// The name of a file begins with the claim of its writer: the sequence of a record of the job that only this one JobManager could write
// (see master.claim). Whoever claims the job goes on behind the newest file that is there, under a higher claim; so what a JobManager
// that was replaced still writes lies below, and is never read.
type Log struct {
	storage checkpoint.Storage
	prefix  string
	log     *slog.Logger
	first   []Event // of a job without a file: what its record tells

	// Of the goroutine that writes:
	under  uint64   // claim that its files have
	writes uint64   // how many it has written, or tried to, under that claim
	files  []string // that were there: they go when the next is written

	mu      sync.Mutex // guards what follows; a leaf
	events  []Event    // the oldest first
	saved   uint64     // number of the last one that the storage has
	loaded  bool       // events has what the storage had
	claim   uint64     // 0 while the job is not this JobManager's: nothing is written then
	busy    bool       // the goroutine is there
	failing bool       // its last try
	closed  bool       // the job is deleted
	stop    context.CancelFunc
	changed chan struct{} // closed, and made anew, with every change of the above
}

// Prefix returns the storage prefix of a job's events.
func Prefix(uid string) string { return historyPrefix + uid + "/" }

// New returns the log of a job. If the storage has no events, the log starts with first.
func New(storage checkpoint.Storage, uid string, first []Event, log *slog.Logger) *Log {
	return &Log{storage: storage, prefix: Prefix(uid), log: log, first: first, changed: make(chan struct{})}
}

// change runs do under the lock, and tells who waits.
func (l *Log) change(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do()
	close(l.changed)
	l.changed = make(chan struct{})
}

// wait returns when is, which is called under the lock, says so; or when ctx ends, or over is closed.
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

// read waits for a moment until what the storage had is known.
func (l *Log) AwaitLoaded(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, FlushTimeout)
	defer cancel()
	l.wait(ctx, nil, func() bool { return l.failing || l.loaded })
}

// flush waits for a moment until the storage has everything that it is to have, or is known not to take it.
func (l *Log) Flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, FlushTimeout)
	defer cancel()
	l.wait(ctx, nil, func() bool { return l.failing || l.loaded && !l.busy })
}

// stored waits until the storage has every event that there is by now, and says whether it does.
func (l *Log) Sync(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	l.wait(ctx, nil, func() bool { return l.loaded || l.failing || l.closed }) // before, events have other numbers
	l.mu.Lock()
	last := lastNumber(l.events)
	l.mu.Unlock()
	has := false
	l.wait(ctx, nil, func() bool { has = l.loaded && l.saved >= last; return has || l.failing || l.closed })
	return has
}

// add appends events, which the storage gets as long as the job is this JobManager's.
func (l *Log) Append(events []Event, claim uint64) {
	l.change(func() {
		for _, e := range events {
			l.events = extend(l.events, e)
		}
		l.claim = claim
	})
}

// keep has the storage brought up to date in background, if there is anything to do.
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

// run reads and writes until there is nothing left to do. Nobody waits for it but readers of events, for a moment.
func (l *Log) run(ctx context.Context) {
	defer l.stop()
	for more := true; more; {
		err := l.step(ctx)
		if err != nil && ctx.Err() == nil && !l.failing { // only this goroutine sets it
			l.log.Warn("events are not in the storage yet", "err", err, "retry", retryDelay)
		}
		l.change(func() { l.failing = err != nil })
		if err != nil {
			select {
			case <-ctx.Done():
			case <-time.After(retryDelay):
			}
		}
		l.change(func() {
			more = ctx.Err() == nil && l.due()
			l.busy = more
		})
	}
}

// step looks at what the storage has when the job has been claimed since the last look, and writes what it lacks.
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
	err := l.storage.Create(ctx, name, func(w io.Writer) error {
		_, err := w.Write(encodeHistory(events))
		return err
	})
	if errors.Is(err, checkpoint.ErrExists) { // by a write of ours that was in doubt: the next one has a higher number
		return nil
	}
	if err != nil {
		return fmt.Errorf("write events: %w", err)
	}
	l.change(func() { l.saved = lastNumber(events) })
	for _, old := range l.files {
		if old < name { // a later one is of who has the job by now
			_ = l.storage.Delete(ctx, old) // one that stays is passed over, and goes with the job
		}
	}
	l.files = []string{name}
	return nil
}

// look reads the newest file, and puts behind it what this JobManager has noted and not written.
func (l *Log) reload(ctx context.Context) error {
	found, names, err := l.newest(ctx)
	if errors.Is(err, checkpoint.ErrDamaged) || errors.Is(err, checkpoint.ErrNewer) { // no job ends for that
		l.log.Warn("the events of the job cannot be read, and begin anew", "file", names[len(names)-1], "err", err)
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
			if e.Number > l.saved && e.Attempt >= attempt { // an earlier one was noted before others went on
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

// end stops writing, for good: the files are about to be deleted.
func (l *Log) Close(ctx context.Context) {
	l.change(func() {
		l.closed = true
		if l.busy {
			l.stop()
		}
	})
	l.wait(ctx, nil, func() bool { return !l.busy })
}

// encodeHistory is the bytes of a file: JSON in one line, and one that says format, length and CRC32C.
func encodeHistory(events []Event) []byte {
	text, err := json.Marshal(events)
	if err != nil {
		panic(fmt.Sprintf("jobmanager: encode events: %v", err))
	}
	return checkpoint.SealText(historyWord, historyFormat, append(text, '\n'))
}

// decodeHistory reads what encodeHistory writes: checkpoint.ErrDamaged for anything else, checkpoint.ErrNewer for a later format.
func decodeHistory(b []byte) (events []Event, err error) {
	text, _, err := checkpoint.OpenText(historyWord, historyFormat, b)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &events); err != nil {
		return nil, fmt.Errorf("%w: %w", checkpoint.ErrDamaged, err)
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
