package kept

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"
	"strconv"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/internal/stored/report"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Replayer is a task's part in the replay of the input log. The task takes the requests for its key
// groups and the records of its sources, in their order.
//
// A replay is much faster than the original, so an entry could overtake work that had finished before
// it arrived. It therefore waits for the messages of earlier checkpoints in this task, for the records
// that the task had read, and for the service calls of its key, if none was pending at first.
// Timers are held, except that each fires at the place at which it fired at first. For the work
// of other keys and tasks, see rounds.
type Replayer struct {
	components
	inputlog.Replay
	ReplayState
	Holds    bool   // the replay replaces the polls of the sources; see loading.HoldsInput
	Mark     string // follows loading.ReplayMark in the current messages; see markAt
	PassedAt int64  // when the last entry was passed, by Scope.Steady

	sources    Sources
	admit      func(*functions.Message)
	names      []string // of the task's cursors
	batches    chan []numbered
	pending    []numbered
	passed     int64  // the number of the last entry
	checkpoint uint64 // of the entries that may still be queued
	unordered  bool   // the replay was stuck, so entries no longer wait
	polling    bool   // a key keeps making calls, so entries no longer wait for those of their keys
	round      rounds
	outages    outages
	ledger     *erased.Ledger
	watermark  int64 // the highest that has been replayed
	basis      timeBasis
	ext        []byte // scratch
}

// Sources is what a replay needs from the task's ingresses.
type Sources interface {
	// Replays reports whether this task takes the kept records of a partition.
	Replays(router.Partition) bool
	// Behind returns the ID of a source that has unread records from before an entry, or "", and their
	// number. held says that it cannot be polled yet. last marks the entry that ends the replay.
	Behind(e *inputlog.Entry, last bool) (source string, records int64, held bool)
	// ReadAgain polls a source once. Unless ends is nil, it stops before those offsets.
	ReadAgain(source string, limit int, ends map[router.Partition]int64) error
	// Consume delivers kept records as if the source had just returned them.
	Consume(source string, fetch *router.Fetch, identity []byte) error
	// Ahead reports whether records have been polled before their turn.
	Ahead() bool
	// HeldUntilReplayEnds reports whether a source is held while a load consists of kept records.
	HeldUntilReplayEnds() bool
}

// ReplayState is a task's stage in one replay, either of kept input or of a rewound source.
type ReplayState struct {
	Replaying   bool // until a commit ends the replay
	ReplayStage checkpoint.LoadStage
}

// ReadsAgain reports whether the replay still has input to read.
func (r *ReplayState) ReadsAgain() bool {
	return r.Replaying && r.ReplayStage == checkpoint.LoadReading
}

type numbered struct {
	inputlog.Entry
	number int64 // 0 for the second try of a timer
	round  int64 // see inputlog.Rounds
}

// unloggedSleep is the number of the entries of addSleeps.
const unloggedSleep = -1

// Start prepares the replay of a checkpoint. Call it after all sources are added and before Commit,
// and run read on another goroutine. admit takes the requests.
func (k *Replayer) Start(r *inputlog.Replay, sources Sources, admit func(*functions.Message), wake chan<- struct{}) (read func(context.Context, checkpoint.Storage, *checkpoint.Manifest) error) {
	from, to := k.Scope.Range()
	names, batches := []string{inputlog.GroupCursor(from, to)}, make(chan []numbered, 2)
	for _, p := range r.Resume {
		if sources.Replays(p.Partition) {
			names = append(names, p.Ingress)
		}
	}
	k.Replay, k.Replaying, k.sources, k.admit, k.names, k.batches = *r, true, sources, admit, names, batches
	var until int64
	if k.Scope.Plan.TimesRuns && !r.Untimed {
		until = r.Until
	}
	return func(ctx context.Context, storage checkpoint.Storage, m *checkpoint.Manifest) error {
		var batch []numbered
		var latest int64
		rounds := inputlog.Rounds{ByTime: r.ByTime || k.Scope.Tasks == 1} // one task keeps that order anyway
		size := 0                                                         // includes the entries of other tasks, which share the memory
		send := func() {
			select {
			case batches <- batch:
			case <-ctx.Done():
			}
			select {
			case wake <- struct{}{}:
			default: // the task is awake
			}
			batch, size = make([]numbered, 0, len(batch)), 0
		}
		err := inputlog.ScanPending(ctx, storage, m, func(number int64, e *inputlog.Entry) error {
			group := int(k.Scope.GroupOf(e.Message.Key))
			round := rounds.Next(e)
			latest = max(latest, round, e.Time())
			if e.Shared() || e.Kind != inputlog.Record && from <= group && group < to || slices.Contains(names, string(e.Source)) {
				batch = append(batch, numbered{*e, number, round})
			}
			size += e.Message.Size() + len(e.After)
			if size >= queue.IngressLimit {
				send()
			}
			return nil
		})
		if err == nil {
			batch = append(batch, lastEntry(r, latest, until))
			send()
		} else if ctx.Err() == nil {
			return fmt.Errorf("read the input to replay: %w", err)
		}
		return nil
	}
}

// lastEntry follows the stored ones, and makes new input wait for the records that are read again.
// It also follows the sleeps that are due until a time.
func lastEntry(r *inputlog.Replay, latest, until int64) numbered {
	at := latest + inputlog.RoundMillis
	last := numbered{inputlog.Entry{Accepted: at, Flags: inputlog.Removed}, r.Entries + 1, max(at, until)}
	for _, p := range r.Reached {
		last.After = inputlog.AppendOffset(last.After, p.Partition, p.Offset)
	}
	return last
}

// Poll takes up to room entries that need not wait. Call it while Holds is set.
func (k *Replayer) Poll(room int) (err error) {
	if len(k.pending) == 0 && len(k.batches) > 0 {
		k.pending, k.Scope.Worked = <-k.batches, true
		k.Scope.Changed()
	}
	for room > 0 && len(k.pending) > 0 && err == nil {
		e, n := &k.pending[0], 1
		k.passed = max(k.passed, e.number-1)
		source, records, held := k.sources.Behind(&e.Entry, e.number > k.Entries)
		k.outages.note(&e.Entry)
		switch {
		case e.Kind == inputlog.Call: // it has no place in the order
			err = k.Calls.Holds.PassCall(&e.Entry)
		case e.Kind == inputlog.Progress && source == "", e.Kind == inputlog.Watermark && !k.advancesWatermark(&e.Entry):
		case e.round >= k.round.end && !k.unordered:
			if looked, err := k.addSleeps(); err != nil || !looked && !k.nextRound() {
				return err
			}
			continue
		case k.waits(&e.Entry), held:
			return nil
		case source != "":
			return k.readAgain(source, e, int(min(records, int64(room))))
		default:
			n, err = k.replayEntries(k.pending[:min(room, len(k.pending))])
		}
		k.passed, k.pending, room = max(k.passed, k.pending[n-1].number), k.pending[n:], room-n
		k.Scope.Worked, k.PassedAt = true, k.Scope.Steady
		k.Scope.Changed()
	}
	return err
}

// readAgain polls a source for the records that precede an entry.
func (k *Replayer) readAgain(source string, e *numbered, limit int) error {
	k.checkpoint, k.Mark = math.MaxUint64, "" // the operator chooses for these records
	if e.number > k.Entries {
		k.Scope.Replayed.Until = 0
		return k.sources.ReadAgain(source, limit, nil)
	}
	k.Scope.Replayed.Until = e.Accepted
	if e.Kind == inputlog.Progress {
		k.Scope.Replayed = spanOf(&e.Entry, e.Message.Time)
	}
	return k.sources.ReadAgain(source, limit, maps.Collect(e.Offsets))
}

func spanOf(e *inputlog.Entry, until int64) loading.Span {
	return loading.Span{From: e.Accepted, Until: until, CatchingUp: e.Flags&e.CatchUpFlag() != 0}
}

// replayEntries runs the first entry and any records that were read with it, and returns their number.
func (k *Replayer) replayEntries(entries []numbered) (int, error) {
	e := &entries[0]
	k.checkpoint, k.Mark = e.Checkpoint, k.markAt(e.Checkpoint)
	if e.number <= k.Entries && e.Kind != inputlog.Progress {
		k.Scope.Replayed = spanOf(&e.Entry, e.Accepted)
	}
	switch {
	case e.Flags&inputlog.Removed != 0, e.Kind == inputlog.Reopened:
	case e.number == unloggedSleep:
		return 1, k.Executor.EndSleep(&e.Entry, k.marks())
	case e.Kind == inputlog.Timer:
		fired, err := k.Executor.FireAgain(&e.Entry, k.marks())
		if !fired && e.number != 0 {
			k.round.unset = append(k.round.unset, numbered{Entry: e.Entry, round: e.round})
		}
		return 1, err
	case e.Kind == inputlog.Result:
		return 1, cmp.Or(k.Calls.Holds.PassCall(&e.Entry), k.Calls.PassPlace(string(e.Message.Value), e.Time()))
	case e.Kind == inputlog.Watermark:
		k.watermark = max(k.watermark, e.Message.Time)
	case e.Kind == inputlog.Record:
		return k.replayRecords(entries)
	default:
		e.Message = e.Request(k.marks())
		k.ext = e.Message.Ext
		if _, kept := inputlog.AnswerIn(k.ext); !kept && e.Kind == inputlog.Request {
			k.Output.Report(&e.Message, report.Unchecked, 0)
		}
		k.admit(&e.Message)
	}
	return 1, nil
}

// marks returns the extensions for the message of the current entry.
func (k *Replayer) marks() []byte {
	k.ext = loading.Mark(k.ext[:0], loading.ReplayMark+k.Mark)
	if k.Quiet {
		k.ext = functions.AppendExt(k.ext, tags.Quiet, nil)
	}
	if k.Scope.Backdates() {
		k.ext = k.Scope.Replayed.Append(k.ext)
	}
	return k.ext
}

func (k *Replayer) waits(e *inputlog.Entry) bool {
	queued := k.hasMessages() && (e.Checkpoint != k.checkpoint || !e.Counted())
	return !k.unordered && queued || k.awaitsCall(e)
}

// awaitsCall reports whether an entry waits for a call of its key. That orders the calls of new code.
func (k *Replayer) awaitsCall(e *inputlog.Entry) bool {
	if k.unordered || k.polling || e.Flags&inputlog.Idle == 0 {
		return false
	}
	began, found := k.Calls.NewestDue(e.Message.Key)
	k.polling = found && began-max(k.PassedAt, k.round.began) >= awaitMillis
	if k.polling {
		k.Scope.Log.Warn("a key keeps making service calls, so replayed requests and timers no longer wait for the calls of new code; "+
			"compare the state with the point that undoes the restore", "warning", "replay-reordered", "subject", loading.KeptInput)
	}
	return found && !k.polling
}

// replayRecords consumes the leading records that were read together, and returns their number.
func (k *Replayer) replayRecords(entries []numbered) (n int, _ error) {
	first := &entries[0]
	fetch, identity := &router.Fetch{}, functions.Ext(first.Message.Ext, tags.Origin)
	for ; n < len(entries); n++ {
		e := &entries[n]
		if n > 0 && (e.Checkpoint != first.Checkpoint || e.Kind != inputlog.Record || e.round >= k.round.end || k.waits(&e.Entry) || !bytes.Equal(identity, functions.Ext(e.Message.Ext, tags.Origin))) {
			break
		}
		if r := e.Record(); r.Cause != "" {
			fetch.Rejected = append(fetch.Rejected, r)
		} else {
			fetch.Records = append(fetch.Records, r.Record)
		}
	}
	return n, k.sources.Consume(string(first.Source), fetch, identity)
}

// Check reports whether the replay has reached its next stage. A stuck one skips no entry.
func (k *Replayer) Check(stuck bool) (advanced bool) {
	stuck = stuck && k.Replaying
	if stuck && !k.unordered {
		k.unordered = true
		k.Scope.Log.Warn("the replay after a restore is stuck, so requests and timers no longer wait for earlier work; "+
			"check the job's services and failing messages, then restore again", "warning", "replay-stuck", "subject", loading.KeptInput)
	}
	if k.ReadsAgain() && k.passed <= k.Entries || !k.ReadsAgain() && !stuck {
		return false
	}
	k.pending, k.round.unset, k.Mark, k.Scope.Replayed.Until = nil, nil, "", 0
	k.Executor.EndReplay()
	k.Calls.EndReplay()
	k.ReplayStage++
	k.Scope.Changed()
	return true
}

// Commit adopts the loads of a committed checkpoint, before the caller advances the ReplayState.
func (k *Replayer) Commit(committed checkpoint.Loads) {
	k.Holds, k.round.committed = k.Replaying && loading.HoldsInput(committed), committed.Of(loading.Round)
	k.Executor.FollowLog(k.Holds)
	k.Calls.Holds.Commit(committed)
}

// ResetRound forgets the round of a restored checkpoint, which may be that of another replay.
func (k *Replayer) ResetRound() { k.round = rounds{} }

// Seal returns the replay's loads for a snapshot.
func (k *Replayer) Seal() (loads checkpoint.Loads) {
	if k.Replaying {
		load := loading.Replay(loading.KeptInput, k.Scope.HeldAt)
		load.Stage = k.ReplayStage
		if k.ReadsAgain() {
			load.Remaining = max(k.Entries-k.passed, 0) / int64(k.Scope.Tasks)
		}
		loads = append(loads, load)
	}
	if k.Holds && k.Scope.Tasks > 1 {
		loads = append(loads, k.roundState())
	}
	k.round.requested = false
	return k.Calls.Holds.Seal(loads)
}

// Cursors returns the task's place in the replay, for a snapshot.
func (k *Replayer) Cursors() inputlog.Cursors {
	if !k.Holds {
		return nil
	}
	cursors := inputlog.Cursors{}
	for _, name := range k.names {
		cursors[name] = k.passed
	}
	return cursors
}

// SkipErased sets the erasures that the replay must respect. Call it after Start and before Poll.
func (k *Replayer) SkipErased(ledger *erased.Ledger) {
	k.ledger = ledger
	if k.Replaying && len(ledger.Erasures) > 0 {
		k.Executor.Erased = k.erasedSince
	}
}

// markAt returns the checkpoint of the first erasure after kept input, or "". It follows
// loading.ReplayMark, so the messages that the input causes inherit it.
func (k *Replayer) markAt(checkpoint uint64) string {
	all := k.ledger.Erasures
	if i := sort.Search(len(all), func(i int) bool { return all[i].Checkpoint > checkpoint }); i < len(all) {
		return strconv.FormatUint(all[i].Checkpoint, 10)
	}
	return ""
}

// erasedSince reports whether the address of m was erased after the kept input that caused m.
func (k *Replayer) erasedSince(m *functions.Message) bool {
	mark, replayed := bytes.CutPrefix(functions.Ext(m.Ext, functions.TagLoading), []byte(loading.ReplayMark))
	if !replayed || len(mark) == 0 {
		return false
	}
	first, _ := strconv.ParseUint(string(mark), 10, 64)
	return slices.ContainsFunc(k.ledger.Of(k.Scope.Plan.Functions[m.Target].Name, m.Key), func(e *erased.Erasure) bool { return e.Checkpoint >= first })
}

// advancesWatermark reports whether the replay needs an inputlog.Watermark. All tasks must agree, whenever
// they ask, because the job commits the lowest of their watermarks.
func (k *Replayer) advancesWatermark(e *inputlog.Entry) bool {
	return k.Clock.Enabled() && !k.sources.HeldUntilReplayEnds() && !k.unordered &&
		e.Message.Time > k.Clock.Input() && bytes.Equal(e.Message.Value, k.basis.of(k.Scope.Plan))
}

// Watermark returns the replay's watermark, and whether that applies instead of the sources'.
func (k *Replayer) Watermark() (at int64, holds bool) {
	lastRound := k.passed >= k.Entries && (len(k.pending) == 0 || k.pending[0].round < k.round.end)
	return k.watermark, k.Holds && (k.Entries > 0 && !lastRound || k.sources.Ahead())
}
