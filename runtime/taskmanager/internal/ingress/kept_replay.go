package ingress

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// keptReplay is a task's part in the replay of the input log. The task takes the requests for its key
// groups and the records of its sources, in their order.
//
// A replay is much faster than the original, so an entry could overtake work that had finished before
// it arrived. It therefore waits for the messages of earlier checkpoints in this task, for the records
// that the task had read, and for the service calls of its key, if none was pending at first.
// Timers are held, except that each fires at the place at which it fired at first. For the work
// of other keys and tasks, see rounds.
type keptReplay struct {
	inputlog.Replay
	rewound
	holds bool // see loading.HoldsInput

	admit      func(*functions.Message) // nil if the attempt began without a replay
	names      []string                 // of the task's cursors
	batches    chan []numbered
	pending    []numbered
	passed     int64  // the number of the last entry
	checkpoint uint64 // of the entries that may still be queued
	unordered  bool   // the replay was stuck, so entries no longer wait
	passedAt   int64  // by Scope.Steady
	polling    bool   // a key keeps making calls, so entries no longer wait for those of their keys
	round      rounds
	ledger     *erased.Ledger
	mark       string // see markAt
	ext        []byte // scratch
}

type numbered struct {
	inputlog.Entry
	number int64 // 0 for the second try of a timer
}

// Replay prepares the replay of a checkpoint. Call it after all sources are added and before StartLoads,
// and run read on another goroutine. admit takes the requests.
func (rd *Reader) Replay(r *inputlog.Replay, admit func(*functions.Message), wake chan<- struct{}) (read func(context.Context, checkpoint.Storage, *checkpoint.Manifest) error) {
	from, to := rd.scope.Range()
	names, batches := []string{inputlog.GroupCursor(from, to)}, make(chan []numbered, 2)
	for _, p := range r.Resume {
		scheduled := slices.ContainsFunc(rd.scope.Plan.Job.Schedules, func(s functions.Schedule) bool { return s.ID == p.Ingress })
		if in := rd.source(p.Ingress); in == nil && !scheduled && rd.scope.ID == 0 || in != nil && in.offset(p.Partition) >= 0 {
			names = append(names, p.Ingress)
		}
	}
	rd.kept = keptReplay{Replay: *r, rewound: rewound{replaying: true}, admit: admit, names: names, batches: batches}
	return func(ctx context.Context, storage checkpoint.Storage, m *checkpoint.Manifest) error {
		var batch []numbered
		var latest int64
		size := 0 // includes the entries of other tasks, which share the memory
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
			group := int(rd.scope.GroupOf(e.Message.Key))
			latest = max(latest, e.Time())
			if e.Shared() || e.Kind != inputlog.Record && from <= group && group < to || slices.Contains(names, string(e.Source)) {
				batch = append(batch, numbered{*e, number})
			}
			size += e.Message.Size() + len(e.After)
			if size >= queue.IngressLimit {
				send()
			}
			return nil
		})
		if err == nil {
			batch = append(batch, lastEntry(r, latest))
			send()
		} else if ctx.Err() == nil {
			return fmt.Errorf("read the input to replay: %w", err)
		}
		return nil
	}
}

// lastEntry follows the stored ones, and makes new input wait for the records that are read again.
func lastEntry(r *inputlog.Replay, latest int64) numbered {
	last := numbered{inputlog.Entry{Accepted: latest + roundMillis, Flags: inputlog.Removed}, r.Entries + 1}
	for _, p := range r.Reached {
		last.After = inputlog.AppendOffset(last.After, p.Partition, p.Offset)
	}
	return last
}

func (rd *Reader) source(id string) *Source {
	if i := slices.IndexFunc(rd.Sources, func(in Source) bool { return in.spec.ID == id }); i >= 0 {
		return &rd.Sources[i]
	}
	return nil
}

// offset returns the next offset of a partition, or -1 if the task does not read it.
func (in *Source) offset(of router.Partition) int64 {
	if p, ok := in.consumed[of]; ok {
		return p.Offset
	}
	started, _ := in.Ingress.Positions()
	if i := slices.IndexFunc(started, func(p router.Position) bool { return p.Partition == of }); i >= 0 {
		return started[i].Offset
	}
	return -1
}

// replayKept takes the next entries that need not wait. It replaces the polls of the sources.
func (rd *Reader) replayKept() (err error) {
	k := &rd.kept
	if len(k.pending) == 0 && len(k.batches) > 0 {
		k.pending, rd.scope.Worked = <-k.batches, true
		rd.scope.Changed()
	}
	for room := rd.fetchLimit(); room > 0 && len(k.pending) > 0 && err == nil; {
		e, n := &k.pending[0], 1
		k.passed = max(k.passed, e.number-1)
		in, records := rd.behind(e)
		switch {
		case e.Kind == inputlog.Progress && in == nil, e.Kind == inputlog.Watermark && !rd.advancesWatermark(&e.Entry):
		case e.Time() >= k.round.end && !k.unordered:
			if !rd.nextRound() {
				return nil
			}
			continue
		case rd.waits(&e.Entry), in != nil && in.held():
			return nil
		case in != nil:
			return rd.readAgain(in, e, int(min(records, int64(room))))
		default:
			n, err = rd.replayEntries(k.pending[:min(room, len(k.pending))])
		}
		k.passed, k.pending, room = max(k.passed, k.pending[n-1].number), k.pending[n:], room-n
		rd.scope.Worked, rd.progress.at, k.passedAt = true, rd.scope.Steady, rd.scope.Steady
		rd.scope.Changed()
	}
	return err
}

// readAgain polls a source for the records that precede an entry.
func (rd *Reader) readAgain(in *Source, e *numbered, limit int) error {
	k := &rd.kept
	k.checkpoint, k.mark = math.MaxUint64, "" // the operator chooses for these records
	in.watermarks.SetOrder(false, in.readsInitial() || rd.holdsWatermark())
	if e.number > k.Entries {
		return rd.poll(in, limit, nil)
	}
	return rd.poll(in, limit, maps.Collect(e.Offsets))
}

func (rd *Reader) sourceAhead() *Source {
	for i := range rd.Sources {
		if len(rd.Sources[i].ahead) > 0 {
			return &rd.Sources[i]
		}
	}
	return nil
}

// replayEntries runs the first entry and any records that were read with it, and returns their number.
func (rd *Reader) replayEntries(entries []numbered) (int, error) {
	k, e := &rd.kept, &entries[0]
	k.checkpoint, k.mark = e.Checkpoint, k.markAt(e.Checkpoint)
	switch {
	case e.Flags&inputlog.Removed != 0, e.Kind == inputlog.Reopened:
	case e.Kind == inputlog.Timer:
		fired, err := rd.executor.FireAgain(&e.Entry, k.marks())
		if !fired && e.number != 0 {
			k.round.unset = append(k.round.unset, numbered{Entry: e.Entry})
		}
		return 1, err
	case e.Kind == inputlog.Result:
		return 1, rd.calls.PassPlace(string(e.Message.Value), e.Time())
	case e.Kind == inputlog.Watermark:
		rd.watermarks.replayed = max(rd.watermarks.replayed, e.Message.Time)
	case e.Kind == inputlog.Record:
		return rd.replayRecords(entries)
	default:
		e.Message = e.Request(k.marks())
		k.ext = e.Message.Ext
		k.admit(&e.Message)
	}
	return 1, nil
}

// marks returns the extensions for the message of the current entry.
func (k *keptReplay) marks() []byte {
	k.ext = loading.Mark(k.ext[:0], loading.ReplayMark+k.mark)
	if k.Quiet {
		k.ext = functions.AppendExt(k.ext, tags.Quiet, nil)
	}
	return k.ext
}

func (rd *Reader) waits(e *inputlog.Entry) bool {
	queued := rd.hasMessages() && (e.Checkpoint != rd.kept.checkpoint || !e.Counted())
	return !rd.kept.unordered && queued || rd.awaitsCall(e)
}

// awaitsCall reports whether an entry waits for a call of its key. That orders the calls of new code.
func (rd *Reader) awaitsCall(e *inputlog.Entry) bool {
	k := &rd.kept
	if k.unordered || k.polling || e.Flags&inputlog.Idle == 0 {
		return false
	}
	began, found := rd.calls.NewestDue(e.Message.Key)
	k.polling = found && began-max(k.passedAt, k.round.began) >= awaitMillis
	if k.polling {
		rd.scope.Log.Warn("a key keeps making service calls, so replayed requests and timers no longer wait for the calls of new code; "+
			"compare the state with the point that undoes the restore", "warning", "replay-reordered", "subject", loading.KeptInput)
	}
	return found && !k.polling
}

// behind returns a source that has unread records from before an entry, and their number.
func (rd *Reader) behind(e *numbered) (*Source, int64) {
	if in := rd.sourceAhead(); in != nil && e.number > rd.kept.Entries {
		return in, 1
	}
	for partition, offset := range e.Offsets {
		in := rd.source(partition.Ingress)
		if in == nil || in.identity != nil || !in.readsAgain() || in.held() && rd.loadsAfterReplay() {
			continue
		}
		if at := in.offset(partition); at < offset && (at >= 0 || !in.resolved) {
			return in, offset - at
		}
	}
	return nil, 0
}

// replayRecords consumes the leading records that were read together, and returns their number.
func (rd *Reader) replayRecords(entries []numbered) (n int, _ error) {
	first := &entries[0]
	in, identity := rd.source(string(first.Source)), functions.Ext(first.Message.Ext, tags.Origin)
	if in == nil { // a deployment has removed the ingress during the replay
		return 1, nil
	}
	fetch := &router.Fetch{Partition: router.Partition{Ingress: in.spec.ID, Topic: in.spec.Topics[0].Topic}}
	if at := slices.IndexFunc(rd.kept.Resume, func(p router.Position) bool { return p.Partition == fetch.Partition }); at >= 0 {
		fetch.Next, fetch.HighWater = rd.kept.Resume[at], rd.kept.Resume[at].Offset
	}
	for ; n < len(entries); n++ {
		e := &entries[n]
		if n > 0 && (e.Checkpoint != first.Checkpoint || e.Kind != inputlog.Record || e.Time() >= rd.kept.round.end || rd.waits(&e.Entry) || !bytes.Equal(identity, functions.Ext(e.Message.Ext, tags.Origin))) {
			break
		}
		if r := e.Record(); r.Cause != "" {
			fetch.Rejected = append(fetch.Rejected, r)
		} else {
			fetch.Records = append(fetch.Records, r.Record)
		}
	}
	return n, rd.consume(in, fetch, identity, rd.kept.Quiet)
}

// checkKept reports whether the replay has reached its next stage. A stuck one skips no entry.
func (rd *Reader) checkKept(stuck bool) (advanced bool) {
	k := &rd.kept
	stuck = stuck && k.replaying && k.replayStage == rd.progress.stage()
	if stuck && !k.unordered {
		k.unordered = true
		rd.scope.Log.Warn("the replay after a restore is stuck, so requests and timers no longer wait for earlier work; "+
			"check the job's services and failing messages, then restore again", "warning", "replay-stuck", "subject", loading.KeptInput)
	}
	if k.readsAgain() && k.passed <= k.Entries || !k.readsAgain() && !stuck {
		return false
	}
	k.pending, k.round.unset, k.mark = nil, nil, ""
	rd.executor.EndReplay()
	rd.calls.EndReplay()
	k.replayStage++
	rd.scope.Changed()
	return true
}

func (rd *Reader) sealKept() checkpoint.Load {
	load := loading.Replay(loading.KeptInput, rd.scope.HeldAt)
	load.Stage = rd.kept.replayStage
	if rd.kept.readsAgain() {
		load.Remaining = max(rd.kept.Entries-rd.kept.passed, 0) / int64(rd.scope.Tasks)
	}
	return load
}

// Cursors returns the task's place in the replay, for a snapshot.
func (rd *Reader) Cursors() inputlog.Cursors {
	if !rd.kept.holds {
		return nil
	}
	cursors := inputlog.Cursors{}
	for _, name := range rd.kept.names {
		cursors[name] = rd.kept.passed
	}
	return cursors
}
