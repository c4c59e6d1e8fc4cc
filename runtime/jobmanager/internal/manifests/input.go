package manifests

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/weir-run/weir/internal/base/planted"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// looseInput is the number of an input log's newest files, one for each epoch, that are merged.
	looseInput = 8
	// inlineInput is the size at which the entries that manifests repeat move to a file. Every
	// flushEvery checkpoints, a page is enough, because repeating them costs more than a file; see the
	// benchmark scenario replay.
	inlineInput, page, flushEvery = 64 << 10, 4 << 10, 64
	// A file is merged with the later ones if they have inputFanIn times its size, until it has
	// 1/inputFiles of the limit. That bounds the number of files, and what the limit drops at once.
	inputFanIn, inputFiles = 3, 32
)

// InputMerge replaces consecutive files of the input log by one.
type InputMerge struct {
	Files      []checkpoint.FileRef
	Result     checkpoint.FileRef
	intactFrom uint64
}

// Write copies the entries.
func (g *InputMerge) Write(ctx context.Context, storage checkpoint.Storage, w *checkpoint.Writer) error {
	return inputlog.Write(w, func(add func(*inputlog.Entry) error) (err error) {
		compactor := inputlog.Compactor{Next: add, Partial: true}
		g.intactFrom, err = inputlog.ScanIntact(ctx, storage, g.Files, compactor.Add)
		return cmp.Or(err, compactor.Flush())
	})
}

// Apply puts the result into m, unless its files have been dropped or replaced.
func (g *InputMerge) Apply(m *checkpoint.Manifest) {
	at, n := slices.Index(m.Input.Files, g.Files[0]), len(g.Files)
	if at < 0 || at+n > len(m.Input.Files) || !slices.Equal(m.Input.Files[at:at+n], g.Files) {
		return
	}
	g.Result.Number = g.Files[n-1].Number
	m.Input.Files = slices.Replace(slices.Clone(m.Input.Files), at, at+n, g.Result)
	facts.LoseInput(m, g.intactFrom)
}

// NextInputMerge returns the merge that is due, or nil. Its result belongs in a workspace.
func NextInputMerge(m *checkpoint.Manifest, limit int64) *InputMerge {
	files, merged := m.Input.Files, workDirectory(m.UID)
	from, size, stored := len(files), int64(0), 0
	for ; from > 0 && !strings.HasPrefix(files[from-1].Name, merged); from-- {
		size += files[from-1].Length
		if m.Inline[files[from-1].Name] == nil {
			stored++
		}
	}
	if size < int64(planted.Limit(inlineInput, 1<<10)) && stored < looseInput && (size < page || m.Number%flushEvery != 0) {
		return nil
	}
	size = inputBytes(files[from:])
	for i := from - 1; i >= 0 && files[i].Rest < limit/inputFiles; i-- {
		if files[i].Rest*inputFanIn <= size {
			from = i
		}
		size += files[i].Rest
	}
	return &InputMerge{Files: files[from:]}
}

// JoinInlineInput merges the newest files that m holds itself, except those of busy, which may be nil.
func JoinInlineInput(ctx context.Context, m *checkpoint.Manifest, busy *InputMerge) error {
	files, from := m.Input.Files, len(m.Input.Files)
	for from > 0 && m.Inline[files[from-1].Name] != nil && (busy == nil || !slices.Contains(busy.Files, files[from-1])) {
		from--
	}
	if len(files)-from < looseInput {
		return nil
	}
	g := InputMerge{Files: files[from:], Result: checkpoint.FileRef{Name: files[len(files)-1].Name + "s"}}
	var file bytes.Buffer
	file.Grow(int(inputBytes(g.Files)) + 128)
	w := checkpoint.NewWriter(&file)
	if err := cmp.Or(g.Write(ctx, m.Over(nil), w), w.Close(&g.Result)); err != nil {
		return err
	}
	g.Apply(m)
	m.KeepInline(m.Inline, map[string][]byte{g.Result.Name: file.Bytes()})
	return nil
}

// TrimInput drops the files that no restore to oldest or later needs, and those over a limit other than 0.
// It returns their size.
func TrimInput(m *checkpoint.Manifest, oldest uint64, limit int64) (dropped int64) {
	log := &m.Input
	for len(log.Files) > 0 && (log.Files[0].Number <= oldest || limit > 0 && inputBytes(log.Files) > limit) {
		facts.LoseInput(m, log.Files[0].Number+1)
		dropped, log.Files = dropped+log.Files[0].Rest, log.Files[1:]
	}
	return dropped
}

// InputThrough returns the size of the files that no restore to oldest or later needs.
func InputThrough(m *checkpoint.Manifest, oldest uint64) (size int64) {
	for _, ref := range m.Input.Files {
		if ref.Number <= oldest {
			size += ref.Rest
		}
	}
	return size
}

func inputBytes(files []checkpoint.FileRef) (size int64) {
	for _, ref := range files {
		size += ref.Rest
	}
	return size
}
