package checkpoint

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/weir-run/weir/functions"
)

// Segment is a part of a task's queue that was spilled to a file, so that epochs can refer to it
// without rewriting it. Its KindReferences section marks its position in the queue.
type Segment struct {
	File  FileRef            `json:"file"`
	Taken int64              `json:"taken,omitempty"` // bytes already consumed from its start
	From  functions.KeyGroup `json:"from"`            // the task owns only the key groups [From, To)
	To    functions.KeyGroup `json:"to"`
	// Repeated says that its messages are from a restore point, and that their output is skipped.
	Repeated bool `json:"repeated,omitempty"`
}

// EncodeSegments returns the body of a KindReferences section.
func EncodeSegments(segments []Segment) ([]byte, error) {
	b, err := json.Marshal(segments)
	if err != nil {
		return nil, fmt.Errorf("encode references to segments: %w", err)
	}
	return b, nil
}

// DecodeSegments reverses EncodeSegments. It returns ErrDamaged for invalid input.
func DecodeSegments(b []byte) ([]Segment, error) {
	var segments []Segment
	if err := json.Unmarshal(b, &segments); err != nil {
		return nil, fmt.Errorf("references to segments: %w: %v", ErrDamaged, err)
	}
	for i := range segments {
		s := &segments[i]
		if !validName(s.File.Name) || s.Taken < 0 || s.Taken > s.File.Length || s.From >= s.To || s.To > functions.MaxKeyGroups {
			return nil, fmt.Errorf("references to segments: %w: number %d refers to bytes from %d of %q, key groups %d to %d",
				ErrDamaged, i, s.Taken, s.File.Name, s.From, s.To)
		}
	}
	return segments, nil
}

// Segments decodes a KindReferences section. Bare names, as in savepoints, are siblings of s.
func (s *Snapshot) Segments(body []byte) ([]Segment, error) {
	segments, err := DecodeSegments(body)
	for i := range segments {
		if file := &segments[i].File; path.Base(file.Name) == file.Name {
			file.Name = path.Join(path.Dir(s.name), file.Name)
		}
	}
	return segments, err
}

// CreateSegment durably writes runs of messages to a snapshot file with one section.
func CreateSegment(ctx context.Context, storage Storage, name string, task int, runs [][]byte) (FileRef, error) {
	ref := FileRef{Name: name}
	err := storage.Create(ctx, name, func(out io.Writer) error {
		w := NewWriter(out)
		if err := w.Section(KindSegment, task, 0, "", runs...); err != nil {
			return err
		}
		return w.Close(&ref)
	})
	if err != nil {
		return FileRef{}, fmt.Errorf("write segment %s: %w", name, err)
	}
	return ref, nil
}

// ReadSegment returns the unconsumed messages of s, for all key groups. The caller owns them.
func ReadSegment(ctx context.Context, storage Storage, s *Segment) ([]byte, error) {
	file, err := OpenSnapshot(ctx, storage, s.File)
	if err != nil {
		return nil, err
	}
	for _, section := range file.Sections() {
		if section.Kind != KindSegment || section.Length < s.Taken {
			continue
		}
		body, err := file.Read(section)
		if err = errors.Join(err, file.Close()); err != nil {
			return nil, err
		}
		return body[s.Taken:], nil
	}
	return nil, errors.Join(fmt.Errorf("segment %s: %w: expected %d bytes of messages", s.File.Name, ErrDamaged, s.Taken), file.Close())
}
