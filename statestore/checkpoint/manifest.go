package checkpoint

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const (
	// ManifestVersion is the latest Format without PagedMaps. A manifest uses the lowest format
	// that can hold it, so that older releases read it if they safely can: holdsManifest for inline
	// files, segmentsManifest for segments, whose messages they would lose, and otherwise
	// plainManifest.
	ManifestVersion  = holdsManifest
	transferManifest = 7 // like pagedManifest, for WindowTransfers
	codeManifest     = 6 // like pagedManifest, for Code
	sharedManifest   = 5 // like pagedManifest, for SharesOutput
	pagedManifest    = 4 // holdsManifest with PagedMaps, and possibly without files
	holdsManifest    = 3
	segmentsManifest = 2
	plainManifest    = 1

	// maxManifestBytes limits a manifest's size. It is ample for 1000 tasks with 100 files each.
	maxManifestBytes = 64 << 20

	manifestWord   = "weir-manifest" // of SealText
	manifestPrefix = "manifest-"
	// manifestDigits makes names sort numerically, for 3 million years at 100 epochs per second.
	manifestDigits = 16
)

// EncodeManifest returns a manifest file: one line of JSON, the inline files, and a trailer line
// with the format, the preceding length and a CRC32C.
func EncodeManifest(m *Manifest) ([]byte, error) {
	text, err := json.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("encode manifest %d: %w", m.Number, err)
	}
	text = append(text, '\n')
	if m.Format >= holdsManifest {
		text = append(AppendFiles(text, m.Inline), '\n')
	}
	return SealText(manifestWord, m.Format, text), nil
}

// DecodeManifest reverses EncodeManifest. It returns ErrDamaged, or ErrNewer for a later format.
func DecodeManifest(b []byte) (*Manifest, error) {
	text, format, err := OpenText(manifestWord, transferManifest, b)
	if err != nil {
		return nil, err
	}
	m := &Manifest{}
	if format >= holdsManifest {
		line := bytes.IndexByte(text, '\n') + 1
		if m.Inline, err = ReadFiles(bytes.TrimSuffix(text[line:], []byte("\n"))); err != nil {
			return nil, err
		}
		if m.Inline == nil && format == holdsManifest {
			return nil, fmt.Errorf("%w: format %d requires inline files", ErrDamaged, format)
		}
		text = text[:line]
	}
	if err := json.Unmarshal(text, m); err != nil {
		return nil, fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	if format == pagedManifest && !m.PagedMaps {
		return nil, fmt.Errorf("%w: format %d without paged maps", ErrNewer, format)
	}
	if m.Format != format {
		return nil, fmt.Errorf("%w: format %d, but the trailer has %d", ErrDamaged, m.Format, format)
	}
	return m, nil
}

// Files returns each file that m lists once, except for inline files.
func (m *Manifest) Files() []FileRef {
	files := slices.Grow([]FileRef(nil), len(m.Bases)+len(m.Deltas)+len(m.Snapshots))
	for ref := range m.refs {
		if _, inline := m.Inline[ref.Name]; !inline {
			files = append(files, ref)
		}
	}
	return files
}

// refs yields each file that m lists once, including inline files.
func (m *Manifest) refs(yield func(FileRef) bool) {
	seen := make(map[string]bool, len(m.Bases)+len(m.Deltas)+len(m.Snapshots))
	all := [][]FileRef{m.Bases, m.Deltas, m.Snapshots, m.Segments, m.Erasures, m.Input.Files, m.Replay.Files, m.Unfinished, m.RunTimes}
	for _, lane := range m.Lanes {
		for _, outbox := range lane.Outboxes {
			all = append(all, []FileRef{outbox.File})
		}
	}
	for _, refs := range all {
		for _, ref := range refs {
			if !seen[ref.Name] && !yield(ref) {
				return
			}
			seen[ref.Name] = true
		}
	}
}

// SharesOutput reports whether the checkpoint may have pending output that mixes the records of
// several egresses, or that is partly published. An older release would misplace or repeat them.
func (m *Manifest) SharesOutput() bool {
	return slices.ContainsFunc(m.Lanes, func(l Lane) bool {
		return len(l.Carries) > 0 && len(l.Outboxes) > 0 || len(l.Carries) > 1 && !m.Sent
	})
}

// format returns the lowest format that can hold m.
func (m *Manifest) format() int {
	switch {
	case m.WindowTransfers:
		return transferManifest
	case len(m.Code) > 0:
		return codeManifest
	case m.SharesOutput():
		return sharedManifest
	case m.PagedMaps:
		return pagedManifest
	case len(m.Inline) > 0:
		return holdsManifest
	case len(m.Segments) > 0:
		return segmentsManifest
	}
	return plainManifest
}

func manifestName(prefix string, number uint64) string {
	return fmt.Sprintf("%s%s%0*d", prefix, manifestPrefix, manifestDigits, number)
}

// manifestNumber reverses manifestName.
func manifestNumber(prefix, name string) (uint64, bool) {
	digits, ok := strings.CutPrefix(name, prefix+manifestPrefix)
	if !ok {
		return 0, false
	}
	number, err := strconv.ParseUint(digits, 10, 64)
	return number, err == nil && manifestName(prefix, number) == name
}
