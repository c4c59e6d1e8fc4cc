package checkpoint

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
)

const (
	// InlineBytes is how much of an epoch, over all TaskManagers, its manifest may hold inline.
	// Rewriting this much is faster than the two syncs of a separate file. Compare Flink's
	// execution.checkpointing.data-inline-threshold (20 KiB by default, at most 1 MiB).
	InlineBytes = 64 << 10
	// maxInlineDeltas is the size of inline deltas that triggers a merge into a file. Each manifest
	// repeats all those since the last merge.
	maxInlineDeltas = 64 << 10
	// crowdedInline is the limit while a merge is running, or waiting for a compaction.
	crowdedInline = 4 * maxInlineDeltas
	// trailerRoom is enough for a manifest's last line, which follows its inline files.
	trailerRoom = 64
)

// AppendFiles appends files in name order, each as its name and its content, both prefixed with a
// uvarint length. Base64 in JSON took a sixth of all CPU time at 100 epochs per second.
func AppendFiles(b []byte, files map[string][]byte) []byte {
	room := trailerRoom
	for name, content := range files {
		room += len(name) + len(content) + 2*binary.MaxVarintLen32
	}
	b = slices.Grow(b, room) // growing file by file would cause most of the garbage at short intervals
	for _, name := range slices.Sorted(maps.Keys(files)) {
		b = binary.AppendUvarint(b, uint64(len(name)))
		b = append(b, name...)
		b = binary.AppendUvarint(b, uint64(len(files[name])))
		b = append(b, files[name]...)
	}
	return b
}

// ReadFiles decodes AppendFiles into slices of b. It returns nil for no files, or ErrDamaged.
func ReadFiles(b []byte) (map[string][]byte, error) {
	var files map[string][]byte
	var name, content []byte
	last := ""
	for len(b) > 0 {
		var ok, also bool
		if name, b, ok = cutCounted(b); ok {
			content, b, also = cutCounted(b)
		}
		if !ok || !also {
			return nil, fmt.Errorf("%w: inline file is truncated", ErrDamaged)
		}
		if files == nil {
			files = map[string][]byte{}
		} else if string(name) <= last {
			return nil, fmt.Errorf("%w: inline file %q is out of order after %q", ErrDamaged, name, last)
		}
		last = string(name)
		files[last] = content
	}
	return files, nil
}

// cutCounted cuts a length-prefixed byte string from the front of b.
func cutCounted(b []byte) (counted, rest []byte, ok bool) {
	n, size := binary.Uvarint(b)
	if size <= 0 || n > uint64(len(b)-size) {
		return nil, nil, false
	}
	end := size + int(n)
	return b[size:end:end], b[end:], true
}

// Over returns storage overlaid with m's inline files. Use it to read the files that m lists.
func (m *Manifest) Over(storage Storage) Storage { return WithInline(storage, m.Inline) }

// WithInline returns storage overlaid with in-memory files.
func WithInline(storage Storage, inline map[string][]byte) Storage {
	if len(inline) == 0 {
		return storage
	}
	return &overlay{storage, inline}
}

type overlay struct {
	Storage
	inline map[string][]byte
}

func (o *overlay) Open(ctx context.Context, name string) (File, error) {
	if b, ok := o.inline[name]; ok {
		return inlineFile{bytes.NewReader(b)}, nil
	}
	return o.Storage.Open(ctx, name)
}

type inlineFile struct{ *bytes.Reader }

func (inlineFile) Close() error { return nil }

// KeepInline sets m.Inline to those of the given files that m refers to.
func (m *Manifest) KeepInline(from ...map[string][]byte) {
	m.Inline = nil
	for ref := range m.refs {
		for _, files := range from {
			if b, ok := files[ref.Name]; ok {
				if m.Inline == nil {
					m.Inline = map[string][]byte{}
				}
				m.Inline[ref.Name] = b
			}
		}
	}
}

// InlineOf returns the inline files among refs.
func (m *Manifest) InlineOf(refs []FileRef) map[string][]byte {
	named := map[string][]byte{}
	for _, ref := range refs {
		if b, ok := m.Inline[ref.Name]; ok {
			named[ref.Name] = b
		}
	}
	return named
}

// Crowded reports whether m holds so much inline that the next epoch must be written to files.
func (m *Manifest) Crowded() bool {
	return max(m.inlineBytes(m.Deltas), m.inlineBytes(m.Input.Files)) > crowdedInline
}

// inlineBytes returns the total size of the inline files among refs.
func (m *Manifest) inlineBytes(refs []FileRef) (sum int64) {
	for _, ref := range refs {
		if _, ok := m.Inline[ref.Name]; ok {
			sum += ref.Length
		}
	}
	return sum
}

// LimitedBuffer holds at most Limit bytes. A Write that would exceed it fails and changes nothing.
type LimitedBuffer struct {
	Limit int
	b     []byte
}

// Bytes returns the bytes written.
func (l *LimitedBuffer) Bytes() []byte { return l.b }

func (l *LimitedBuffer) Write(p []byte) (int, error) {
	if len(l.b)+len(p) > l.Limit {
		return 0, fmt.Errorf("%d bytes exceed the limit of %d", len(l.b)+len(p), l.Limit)
	}
	l.b = append(l.b, p...)
	return len(p), nil
}
