package erase

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func (p *pass) eraseMessages(ctx context.Context) error {
	if err := p.filterQueues(ctx); err != nil {
		return err
	}
	return p.eraseReplay(ctx)
}

// filterQueues replaces the snapshots of the tasks. The copies omit deltas and outboxes, which the
// manifest lists separately.
func (p *pass) filterQueues(ctx context.Context) (err error) {
	p.Manifest.Segments = nil
	for i, ref := range p.Manifest.Snapshots {
		sections, bodies, err := p.filterSnapshot(ctx, ref)
		if err != nil {
			return err
		}
		if i == len(p.Manifest.Snapshots)-1 && len(p.notices) > 0 { // after all other messages
			sections, bodies = append(sections, checkpoint.Section{Kind: checkpoint.KindQueued}), append(bodies, p.notices)
		}
		copied, err := p.Create(ctx, func(w *checkpoint.Writer) error {
			for i, s := range sections {
				if err := w.Section(s.Kind, s.Task, s.Group, s.Name, bodies[i]); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
		copied.Number = ref.Number
		p.Manifest.Snapshots[i] = copied
	}
	return nil
}

func (p *pass) filterSnapshot(ctx context.Context, ref checkpoint.FileRef) (sections []checkpoint.Section, bodies [][]byte, err error) {
	wanted := func(s *checkpoint.Section) bool {
		unsent := !p.Manifest.Sent && strings.HasPrefix(s.Name, wire.SendSection)
		return !isBlock(s) && (s.Kind != checkpoint.KindOutbox || unsent)
	}
	err = p.eachSection(ctx, ref, wanted, func(file *checkpoint.Snapshot, s checkpoint.Section, body []byte) (err error) {
		switch s.Kind {
		case checkpoint.KindMailbox, checkpoint.KindRecorded, checkpoint.KindQueued:
			body, err = p.filterMessages(body, 0, functions.MaxKeyGroups)
		case checkpoint.KindReferences:
			body, err = p.filterSegments(ctx, file, s.Task, body)
		case checkpoint.KindPositions, checkpoint.KindMeta, checkpoint.KindOutbox:
		default:
			err = fmt.Errorf("cannot erase from the %s, which may have been %w", &s, checkpoint.ErrNewer)
		}
		sections, bodies = append(sections, s), append(bodies, body)
		return err
	})
	return sections, bodies, err
}

// filterSegments replaces the segments that have erased messages, and returns the new references.
func (p *pass) filterSegments(ctx context.Context, file *checkpoint.Snapshot, task int, body []byte) ([]byte, error) {
	segments, err := file.Segments(body)
	if err != nil {
		return nil, err
	}
	kept := []checkpoint.Segment{}
	for _, s := range segments {
		messages, affected, err := p.filterSegment(ctx, &s)
		if err != nil {
			return nil, err
		}
		if affected {
			if len(messages) == 0 {
				continue
			}
			s.Taken = 0
			if s.File, err = checkpoint.CreateSegment(ctx, p.Storage, p.NextName(), task, [][]byte{messages}); err != nil {
				return nil, err
			}
		}
		kept = append(kept, s)
		if !slices.Contains(p.Manifest.Segments, s.File) {
			p.Manifest.Segments = append(p.Manifest.Segments, s.File)
		}
	}
	return checkpoint.EncodeSegments(kept)
}

// filterSegment returns the remaining messages of a segment, if its file must be replaced.
func (p *pass) filterSegment(ctx context.Context, s *checkpoint.Segment) (kept []byte, affected bool, err error) {
	if p.drops == nil {
		if affected, err = p.surveySegment(ctx, s.File); err != nil || !affected {
			p.freed.queued, p.freed.kept = p.freed.queued+s.File.Length, p.freed.kept+s.File.Length
			return nil, false, err
		}
	}
	messages, err := checkpoint.ReadSegment(ctx, p.Storage, s)
	if err == nil {
		kept, err = p.filterMessages(messages, s.From, s.To)
	}
	return kept, affected || len(kept) < len(messages), err
}

// surveySegment reports whether a file has an erased message, even one that was processed.
func (p *pass) surveySegment(ctx context.Context, ref checkpoint.FileRef) (bool, error) {
	affected, known := p.segments[ref.Name]
	if known {
		return affected, nil
	}
	body, err := checkpoint.ReadSegment(ctx, p.Storage, &checkpoint.Segment{File: ref})
	if err == nil {
		err = eachMessage(body, func(m *functions.Message) error {
			affected = affected || p.erases(m)
			return nil
		})
	}
	if err == nil {
		p.segments[ref.Name] = affected
	}
	return affected, err
}

// erases reports whether m is for an erased address. The key of a broadcast change only routes it.
func (p *pass) erases(m *functions.Message) bool {
	return m.Kind != functions.KindChange && p.matchID(m.Target, m.Key)
}

// filterMessages returns the messages for the key groups [from, to) that are not erased.
func (p *pass) filterMessages(body []byte, from, to functions.KeyGroup) (kept []byte, err error) {
	err = eachMessage(body, func(m *functions.Message) error {
		group := functions.GroupOf(functions.Hash(m.Key), p.Manifest.KeyGroups)
		if group < from || group >= to {
			return nil
		}
		p.freed.queued += int64(m.Size())
		switch {
		case p.drops != nil && p.drops(m):
		case !p.erases(m):
			kept = functions.AppendMessage(kept, m)
			p.freed.kept += int64(m.Size())
		case m.Kind != functions.KindRead:
			p.counts.Add(p.Dictionary.Functions[m.Target], m.Key, "queued messages")
			p.abandon(m)
			if name := functions.Ext(m.Ext, functions.TagIdempotency); name != nil {
				id := entryID{functions.AnswersState, string(held.ResponseKey(m.Target, m.Key, name))}
				marker, expires, err := p.responseMarker(name, nil, p.writes[group][id].Expires)
				p.write(group, id, marker, expires)
				return err
			}
		}
		return nil
	})
	return kept, err
}

func eachMessage(body []byte, visit func(*functions.Message) error) error {
	var m functions.Message
	for len(body) > 0 {
		n, err := functions.ParseMessage(body, &m)
		if err != nil {
			return fmt.Errorf("a pending message is %w", checkpoint.ErrDamaged)
		}
		if err := visit(&m); err != nil {
			return err
		}
		body = body[n:]
	}
	return nil
}
