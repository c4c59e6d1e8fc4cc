package inputlog

import (
	"cmp"
	"context"
	"errors"
	"path"

	"github.com/weir-run/weir/internal/base/buffers"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// entrySection ends with the format version. Its kind is that of outboxes, which also outlive their
// snapshot, and which copies of a snapshot omit.
const entrySection = "kept input 1"

func hasEntries(s *checkpoint.Section) bool {
	return s.Kind == checkpoint.KindOutbox && s.Name == entrySection
}

func writeSection(w *checkpoint.Writer, entries []byte) error {
	if len(entries) == 0 {
		return nil
	}
	return w.Section(checkpoint.KindOutbox, 0, 0, entrySection, entries)
}

// eachSection reads one section at a time, in memory that visit may keep.
func eachSection(ctx context.Context, storage checkpoint.Storage, files []checkpoint.FileRef, wanted func(*checkpoint.Section) bool, visit func(*checkpoint.Section, []byte) error) error {
	for _, ref := range files {
		file, err := checkpoint.OpenSnapshot(ctx, storage, ref)
		if err != nil {
			return err
		}
		for _, s := range file.Sections() {
			if err = cmp.Or(err, ctx.Err()); err != nil || !wanted(&s) {
				continue
			}
			var body []byte
			if body, err = file.Read(s); err == nil {
				err = visit(&s, body)
			}
		}
		if err := errors.Join(err, file.Close()); err != nil {
			return err
		}
	}
	return nil
}

func eachEntry(body []byte, visit func(*Entry) error) (err error) {
	var e Entry
	for len(body) > 0 && err == nil {
		if body, err = e.parse(body); err == nil {
			err = visit(&e)
		}
	}
	return err
}

// Scan visits the entries of some files in order. A copy of an entry stays valid.
func Scan(ctx context.Context, storage checkpoint.Storage, files []checkpoint.FileRef, visit func(*Entry) error) error {
	return eachSection(ctx, storage, files, hasEntries, func(_ *checkpoint.Section, body []byte) error { return eachEntry(body, visit) })
}

// ScanIntact is Scan for the log, whose damage is only a gap. It returns the first checkpoint after
// the last damaged file, or 0.
func ScanIntact(ctx context.Context, storage checkpoint.Storage, files []checkpoint.FileRef, visit func(*Entry) error) (from uint64, _ error) {
	for i := range files {
		err := Scan(ctx, storage, files[i:i+1], visit)
		if errors.Is(err, checkpoint.ErrNotExist) { // another process may have just written it
			if err = storage.Refresh(ctx, path.Dir(files[i].Name)); err == nil {
				err = Scan(ctx, storage, files[i:i+1], visit)
			}
		}
		if errors.Is(err, checkpoint.ErrDamaged) {
			from = files[i].Number + 1
		} else if err != nil {
			return 0, err
		}
	}
	return from, nil
}

// Write adds the entries that produce passes to add.
func Write(w *checkpoint.Writer, produce func(add func(*Entry) error) error) error {
	section := buffers.Take(2 * sectionBytes)
	defer buffers.Put(section)
	err := produce(func(e *Entry) (err error) {
		section = e.append(section)
		if len(section) >= sectionBytes {
			section, err = section[:0], writeSection(w, section)
		}
		return err
	})
	return cmp.Or(err, writeSection(w, section))
}
