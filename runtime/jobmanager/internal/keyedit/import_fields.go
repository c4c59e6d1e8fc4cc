package keyedit

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/internal/base/recordtext"
)

// maxShownRow limits FileRow.Text, in bytes.
const maxShownRow = 300

func (im *importer) knownNames() []string {
	names := slices.Concat([]string{cmp.Or(im.KeyField, "key")}, im.Ignore, im.windows, im.shared, slices.Collect(maps.Keys(im.Types)))
	for i := 0; i < len(im.states) && im.prefix == nil; i++ {
		names = append(names, im.states[i].Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// matchCase renames each unknown field to the only known name that differs from it in letter case.
func (im *importer) matchCase(fields []recordtext.Field) error {
	for i := range fields {
		f := &fields[i]
		if slices.Contains(im.known, f.Name) {
			continue
		}
		matches := func(name string) bool { return strings.EqualFold(name, f.Name) }
		at := slices.IndexFunc(im.known, matches)
		if at < 0 {
			continue
		}
		name := im.known[at]
		if other := slices.IndexFunc(im.known[at+1:], matches); other >= 0 {
			return f.Errorf("%.80q could be %q or %q; write it in the letter case of one", f.Name, name, im.known[at+1+other])
		}
		if slices.ContainsFunc(fields, func(other recordtext.Field) bool { return other.Name == name }) && !slices.Contains(im.Ignore, name) {
			return f.Errorf("the row has %q twice, once as %.80q; remove one, or skip it with --ignore", name, f.Name)
		}
		f.Name = name
	}
	return nil
}

// showRow keeps the start of the current row, whose fields are valid only until the next.
func (im *importer) showRow() {
	text, cut := im.shown[:0], false
	add := func(part []byte) {
		n := min(len(part), maxShownRow-len(text))
		text, cut = append(text, part[:n]...), cut || n < len(part)
	}
	add([]byte("key "))
	add(im.key.Value)
	for _, f := range im.values {
		add([]byte(", " + f.Name + " "))
		add(f.Value)
	}
	if cut {
		text = append(text, "..."...)
	}
	im.shown = text
}
