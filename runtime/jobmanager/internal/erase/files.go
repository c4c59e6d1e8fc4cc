package erase

import (
	"context"
	"errors"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// survey is the result of searching a base or delta.
type survey struct {
	groups []functions.KeyGroup // with erased entries
	// unsearched is set if the file has void entries, old messages or output, which may have any data.
	unsearched bool
}

func isBlock(s *checkpoint.Section) bool {
	return s.Kind == checkpoint.KindBase || s.Kind == checkpoint.KindDelta
}

func (p *pass) survey(ctx context.Context, ref checkpoint.FileRef) (survey, error) {
	s, known := p.surveys[ref.Name]
	if known {
		return s, nil
	}
	wanted := func(section *checkpoint.Section) bool {
		s.unsearched = s.unsearched || !isBlock(section)
		return isBlock(section)
	}
	err := p.eachSection(ctx, ref, wanted, func(_ *checkpoint.Snapshot, section checkpoint.Section, block []byte) error {
		size := statestore.BlockHeaderBytes
		found, err := p.filterBlock(block, func(e *statestore.Entry) { size += statestore.EntryBytes(e) })
		if found {
			s.groups = append(s.groups, section.Group)
		}
		s.unsearched = s.unsearched || size != len(block)
		return err
	})
	if err == nil {
		p.surveys[ref.Name] = s
	}
	return s, err
}

// filterBlock calls keep with what a purge leaves of a block, and reports whether that differs. An
// entry that is erased for its value becomes a deletion, because it may hide an older value.
func (p *pass) filterBlock(block []byte, keep func(*statestore.Entry)) (found bool, err error) {
	var e stored.Entry
	letters := map[string][]byte{}
	for e.Entry, err = range statestore.EntriesThat(block, func(*statestore.Entry) bool { return true }) {
		if err == nil {
			err = p.reader.Classify(&e)
		}
		switch {
		case err != nil:
			return false, err
		case e.Kind == stored.DeadLetter && e.Present:
			letters[string(e.Key)] = e.Value
		case p.owns(&e):
			found = true
		case p.receives(&e):
			found = true
			keep(&statestore.Entry{State: e.State, Key: e.Key})
		case e.Kind == stored.History:
			p.HistoryUntil = max(p.HistoryUntil, e.Expires)
			keep(&e.Entry)
		default:
			keep(&e.Entry)
		}
	}
	owned, err := p.ownedLetters(letters)
	for i := range owned {
		for _, part := range owned[i].parts {
			letters[part] = nil
		}
	}
	for key, value := range letters {
		keep(&statestore.Entry{State: deadletter.State, Key: []byte(key), Value: value, Present: value != nil})
	}
	return found || len(owned) > 0, err
}

// PreparePurge writes the replacements for the state files of a checkpoint, which Apply then uses.
func (x *Eraser) PreparePurge(ctx context.Context, files *rewrite.Files, m checkpoint.Manifest, names *functions.Dictionary) error {
	m.Lanes = nil
	return x.begin(rewrite.Begin(files, &m, names, nil), true).purgeFiles(ctx)
}

// purgeFiles replaces everything except the snapshots that may have bytes of an erased address.
func (p *pass) purgeFiles(ctx context.Context) (err error) {
	m := p.Manifest
	for _, refs := range [][]checkpoint.FileRef{m.Bases, m.Deltas} {
		for i := range refs {
			if refs[i], err = p.purgeState(ctx, refs[i]); err != nil {
				return err
			}
		}
	}
	m.Lanes = slices.Clone(m.Lanes)
	for i := range m.Lanes { // unpublished output shares its files with state and messages
		lane := &m.Lanes[i]
		lane.Outboxes = slices.Clone(lane.Outboxes)
		own := func(s *checkpoint.Section) bool { return s.Kind == checkpoint.KindOutbox && s.Name == lane.ID }
		for k := range lane.Outboxes {
			if lane.Outboxes[k].File, err = p.copyFile(ctx, lane.Outboxes[k].File, own); err != nil {
				return err
			}
		}
	}
	facts.Purge(m)
	return p.purgeInput(ctx)
}

func (p *pass) purgeState(ctx context.Context, ref checkpoint.FileRef) (checkpoint.FileRef, error) {
	s, err := p.survey(ctx, ref)
	if err != nil || len(s.groups) == 0 && !s.unsearched {
		return ref, err
	}
	copied, known := p.purged[ref.Name]
	if !known {
		if copied, err = p.copyFile(ctx, ref, isBlock); err != nil {
			return ref, err
		}
		p.purged[ref.Name] = copied
	}
	copied.Number, copied.Groups = ref.Number, ref.Groups
	return copied, nil
}

// copyFile copies the wanted sections of a file, and filters the blocks among them.
func (p *pass) copyFile(ctx context.Context, ref checkpoint.FileRef, wanted func(*checkpoint.Section) bool) (checkpoint.FileRef, error) {
	copied, err := p.Create(ctx, func(w *checkpoint.Writer) error {
		return p.eachSection(ctx, ref, wanted, func(_ *checkpoint.Snapshot, s checkpoint.Section, body []byte) error {
			if isBlock(&s) {
				out := statestore.NewBlockWriter(s.Group, make([]byte, 0, len(body)))
				_, err := p.filterBlock(body, func(e *statestore.Entry) {
					if e.Present || s.Kind == checkpoint.KindDelta {
						out.Add(e)
					}
				})
				if err != nil || out.Count() == 0 {
					return err
				}
				body = out.Bytes()
			}
			return w.Section(s.Kind, s.Task, s.Group, s.Name, body)
		})
	})
	copied.Number = ref.Number
	return copied, err
}

// eachSection visits the wanted sections of a file in order. The visitor must not keep a block.
func (p *pass) eachSection(ctx context.Context, ref checkpoint.FileRef, wanted func(*checkpoint.Section) bool,
	visit func(*checkpoint.Snapshot, checkpoint.Section, []byte) error) error {
	file, err := checkpoint.OpenSnapshot(ctx, p.source, ref)
	if err != nil {
		return err
	}
	err = checkpoint.ReadSections([]*checkpoint.Snapshot{file}, wanted, func(file *checkpoint.Snapshot, s checkpoint.Section, body []byte) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		if !isBlock(&s) {
			body = slices.Clone(body)
		}
		return visit(file, s, body)
	})
	return errors.Join(err, file.Close())
}
