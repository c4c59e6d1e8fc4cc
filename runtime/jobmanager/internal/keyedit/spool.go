package keyedit

import (
	"context"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// runBytes is how much a spool holds in memory before it writes a file.
const runBytes = 32 << 20

// spool sorts records by key group in bounded memory. It writes each full buffer to a file with a
// section for each group, so a group is the concatenation of its sections.
type spool struct {
	files          *rewrite.Files
	buffers        [][]byte // by key group
	buffered       int
	sizes, records []int64 // by key group
	runs           []*checkpoint.Snapshot
	names          []string       // of the runs
	sections       [][]runSection // by key group
}

type runSection struct {
	run     *checkpoint.Snapshot
	section int
}

func newSpool(files *rewrite.Files, groups int) *spool {
	return &spool{
		files: files, buffers: make([][]byte, groups), sections: make([][]runSection, groups),
		sizes: make([]int64, groups), records: make([]int64, groups),
	}
}

func (s *spool) add(ctx context.Context, group functions.KeyGroup, record []byte) error {
	s.buffers[group] = append(s.buffers[group], record...)
	s.buffered += len(record)
	s.sizes[group] += int64(len(record))
	s.records[group]++
	if s.buffered < runBytes {
		return nil
	}
	ref, err := s.files.Create(ctx, func(w *checkpoint.Writer) (err error) {
		for group, b := range s.buffers {
			if err == nil && len(b) > 0 {
				err = w.Section(checkpoint.KindMeta, 0, functions.KeyGroup(group), "", b)
			}
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("write to the checkpoint storage: %w", err)
	}
	run, err := checkpoint.OpenSnapshot(ctx, s.files.Storage, ref)
	if err != nil {
		return err
	}
	for i, section := range run.Sections() {
		s.sections[section.Group] = append(s.sections[section.Group], runSection{run, i})
	}
	clear(s.buffers)
	s.runs, s.names, s.buffered = append(s.runs, run), append(s.names, ref.Name), 0
	return nil
}

// read returns the records of a group in their order, after room for a header.
func (s *spool) read(group functions.KeyGroup, header int) ([]byte, error) {
	all := make([]byte, header, int64(header)+s.sizes[group])
	for _, at := range s.sections[group] {
		part, err := at.run.Read(at.run.Sections()[at.section])
		if err != nil {
			return nil, err
		}
		all = append(all, part...)
	}
	return append(all, s.buffers[group]...), nil
}

// groups returns the key groups that have records.
func (s *spool) groups() checkpoint.GroupSet {
	var sets []checkpoint.GroupSet
	for group, b := range s.buffers {
		if len(b)+len(s.sections[group]) > 0 {
			sets = append(sets, checkpoint.GroupRange(group, group+1))
		}
	}
	return checkpoint.UnionOf(sets...)
}

// close deletes the files, because an idle job may not sweep for a long time. A later sweep makes
// up for any failure.
func (s *spool) close(ctx context.Context) {
	_ = checkpoint.CloseSnapshots(s.runs)
	for _, name := range s.names {
		_ = s.files.Storage.Delete(ctx, name)
	}
}
