package replays

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// work is a set of the identities of messages, and of the tokens of calls.
type work map[string]bool

func workOf(ids [][]byte) work {
	w := work{}
	for _, id := range ids {
		w[string(id)] = true
	}
	return w
}

func (w work) list() (ids [][]byte) {
	for _, id := range slices.Sorted(maps.Keys(w)) {
		ids = append(ids, []byte(id))
	}
	return ids
}

// listWork sets Unfinished, Decided, Completed and Untimed. With an error, it sets what it could read.
//
// It starts from the lists of the last restore, because the state has no trace of work that a replay has
// not reached or an undo has removed, and because a point inside a replay has input from before its log.
func (s *Selection) listWork(ctx context.Context, e *rewrite.Edit, r *inputlog.Replay) error {
	last, err := inputlog.ReadLast(ctx, s.Storage, s.Latest)
	earlier, decided, completed := workOf(last.Unfinished), workOf(last.Decided), workOf(last.Completed)
	failed, pending := work{}, work{}
	note := func(e *inputlog.Entry) error {
		switch id := e.Message.Value; {
		case e.Untimed():
			r.Untimed = true
		case e.Kind == inputlog.Unfinished:
			failed[string(id)] = true
		case e.Kind == inputlog.Finished:
			delete(failed, string(id))
			delete(earlier, string(id))
			if e.Flags&inputlog.Known != 0 {
				decided[string(id)] = true
			}
			if e.Flags&(inputlog.Known|inputlog.Failed) == inputlog.Known {
				completed[string(id)] = true
			}
		case e.Kind == inputlog.Result && e.Outcome().Succeeded(): // if it is pending, a replay has made it again
			_, _, token, _ := delayed.SplitKey(id)
			delete(pending, string(token))
			delete(earlier, string(token))
		}
		return nil
	}
	err = cmp.Or(err, s.eachCall(ctx, e, s.Latest, func(call *stored.Entry) {
		review, _ := call.Delayed.Review() // the task reports damage
		if !identity.IsQuiet(call.Delayed.Message.Ext) && review.Earlier.Last(replayplan.CallSucceeded) == nil {
			pending[string(call.Delayed.Token)] = true
		}
	}), s.scanPoint(ctx, note))
	gap, unread := s.scanLog(ctx, note)
	r.Untimed = r.Untimed || gap
	if !gap && unread == nil { // otherwise it may have finished
		maps.Copy(pending, earlier)
	}
	maps.DeleteFunc(pending, func(token string, _ bool) bool { return decided[token] })
	err = cmp.Or(err, unread, s.addQueued(ctx, pending), s.addWaiting(ctx, e, pending))
	if replay := s.Latest.Replay; len(replay.Files) > 0 && len(replay.Cursors) == 0 {
		// No task has run since the last restore, so that work is its point's, and may have ended long ago.
		maps.DeleteFunc(pending, func(id string, _ bool) bool { return !earlier[id] })
	}
	maps.Copy(pending, failed)
	r.Unfinished, r.Decided, r.Completed = pending.list(), decided.list(), completed.list()
	return err
}

// eachCall visits the service calls that are pending in a checkpoint.
func (s *Selection) eachCall(ctx context.Context, e *rewrite.Edit, m *checkpoint.Manifest, visit func(*stored.Entry)) error {
	if len(e.Job.Services) == 0 {
		return nil
	}
	each := stored.Each(func(call *stored.Entry) error { visit(call); return nil })
	reader := stored.NewReader(s.Names, stored.Filter{Kinds: []*stored.Kind{stored.ServiceCall}})
	return e.Scan(ctx, m, checkpoint.GroupRange(0, m.KeyGroups), reader, 0, func(_ functions.KeyGroup, g stored.Group) error { return each(g) })
}

// addWaiting adds the messages that wait for an ordered function.
func (s *Selection) addWaiting(ctx context.Context, e *rewrite.Edit, found work) error {
	if s.Latest.EventTime == nil {
		return nil
	}
	add := stored.Each(func(waiting *stored.Entry) error {
		var m functions.Message
		waiting.Delayed.Unwrap(&m)
		addMessage(&m, found)
		return nil
	})
	reader := stored.NewReader(s.Names, stored.Filter{Kinds: []*stored.Kind{stored.Waiting}})
	return e.Scan(ctx, s.Latest, checkpoint.GroupRange(0, s.Latest.KeyGroups), reader, 0, func(_ functions.KeyGroup, g stored.Group) error { return add(g) })
}

func (s *Selection) addQueued(ctx context.Context, found work) error {
	files, err := checkpoint.OpenSnapshots(ctx, s.Latest.Over(s.Storage), s.Latest.Snapshots)
	if err != nil {
		return err
	}
	kinds := []checkpoint.SectionKind{checkpoint.KindMailbox, checkpoint.KindRecorded, checkpoint.KindQueued, checkpoint.KindReferences}
	wanted := func(section *checkpoint.Section) bool { return slices.Contains(kinds, section.Kind) }
	return errors.Join(checkpoint.ReadSections(files, wanted, func(file *checkpoint.Snapshot, section checkpoint.Section, body []byte) error {
		if section.Kind != checkpoint.KindReferences {
			addMessages(body, found)
			return nil
		}
		segments, err := file.Segments(body)
		for i := 0; i < len(segments) && err == nil; i++ {
			if !segments[i].Repeated {
				body, err = checkpoint.ReadSegment(ctx, s.Storage, &segments[i])
				addMessages(body, found)
			}
		}
		return err
	}), checkpoint.CloseSnapshots(files))
}

func addMessages(body []byte, found work) {
	var m functions.Message
	for n, err := functions.ParseMessage(body, &m); err == nil; n, err = functions.ParseMessage(body, &m) {
		addMessage(&m, found)
		body = body[n:]
	}
}

func addMessage(m *functions.Message, found work) {
	if functions.Ext(m.Ext, tags.Origin) != nil && !identity.IsQuiet(m.Ext) {
		id := identity.Of(m)
		found[string(id[:])] = true
	}
}
