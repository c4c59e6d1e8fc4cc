package replays

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// listWork sets Unfinished and EndedCalls. With an error, it sets what it could read.
func (s *Selection) listWork(ctx context.Context, e *rewrite.Edit, r *inputlog.Replay) error {
	found, ended := map[string]bool{}, map[string]bool{} // found has whether the work is unfinished
	earlier, err := inputlog.ReadReplay(ctx, s.Storage, s.Point)
	if loading.HoldsInput(s.Point.Loads) { // its pending input is from before the log
		for _, id := range earlier.EndedCalls {
			found[string(id)], ended[string(id)] = false, true
		}
	}
	gap, unread := s.scanLog(ctx, func(e *inputlog.Entry) error {
		if e.Kind == inputlog.Unfinished || e.Kind == inputlog.Finished {
			found[string(e.Message.Value)] = e.Kind == inputlog.Unfinished
			if e.Flags&inputlog.Known != 0 {
				ended[string(e.Message.Value)] = true
			}
		}
		return nil
	})
	if !gap && unread == nil {
		unread = s.addUnreached(ctx, found)
	}
	err = cmp.Or(err, unread, s.addQueued(ctx, found), s.addWaiting(ctx, e, found), s.addCalls(ctx, e, found))
	for _, id := range slices.Sorted(maps.Keys(found)) {
		if found[id] {
			r.Unfinished = append(r.Unfinished, []byte(id))
		} else if ended[id] {
			r.EndedCalls = append(r.EndedCalls, []byte(id))
		}
	}
	r.LogsEnds = true
	return err
}

// addUnreached adds the unfinished work of the previous replay, unless the log says more about it. If
// that replay was interrupted, the state has no trace of such work.
func (s *Selection) addUnreached(ctx context.Context, found map[string]bool) error {
	previous, err := inputlog.ReadReplay(ctx, s.Storage, s.Latest)
	for _, id := range previous.Unfinished {
		if _, logged := found[string(id)]; !logged && previous.LogsEnds {
			found[string(id)] = true
		}
	}
	return err
}

func (s *Selection) addCalls(ctx context.Context, e *rewrite.Edit, found map[string]bool) error {
	if len(e.Job.Services) == 0 {
		return nil
	}
	add := stored.Each(func(call *stored.Entry) error {
		if _, known := found[string(call.Delayed.Token)]; !known { // otherwise a replay has made it again
			found[string(call.Delayed.Token)] = !identity.IsQuiet(call.Delayed.Message.Ext)
		}
		return nil
	})
	reader := stored.NewReader(s.Names, stored.Filter{Kinds: []*stored.Kind{stored.ServiceCall}})
	return e.Scan(ctx, s.Latest, checkpoint.GroupRange(0, s.Latest.KeyGroups), reader, 0, func(_ functions.KeyGroup, g stored.Group) error { return add(g) })
}

// addWaiting adds the messages that wait for an ordered function.
func (s *Selection) addWaiting(ctx context.Context, e *rewrite.Edit, found map[string]bool) error {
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

func (s *Selection) addQueued(ctx context.Context, found map[string]bool) error {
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
			body, err = checkpoint.ReadSegment(ctx, s.Storage, &segments[i])
			addMessages(body, found)
		}
		return err
	}), checkpoint.CloseSnapshots(files))
}

func addMessages(body []byte, found map[string]bool) {
	var m functions.Message
	for n, err := functions.ParseMessage(body, &m); err == nil; n, err = functions.ParseMessage(body, &m) {
		addMessage(&m, found)
		body = body[n:]
	}
}

func addMessage(m *functions.Message, found map[string]bool) {
	if functions.Ext(m.Ext, tags.Origin) != nil && !identity.IsQuiet(m.Ext) {
		id := identity.Of(m)
		found[string(id[:])] = true
	}
}
