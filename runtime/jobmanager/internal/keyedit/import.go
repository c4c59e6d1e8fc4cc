package keyedit

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/internal/base/recordtext"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore"
)

// FileOptions says how the fields of an imported file are read.
type FileOptions struct {
	KeyField string            // "key" if empty; if it is set, no row is taken for a line of an export
	Ignore   []string          // fields or states to skip
	Types    map[string]string // of the states in the file, unless a row has them
}

// row is the content of a file for one key.
type row struct {
	key    recordtext.Field
	owner  []byte
	values []recordtext.Field

	// A line of an export has all of a key's state, and the fields of statequery.KeyView.
	exported bool
	keyBytes []byte
	exact    map[string][]byte
	types    map[string]string
	expires  map[string]int64
}

// importer converts rows to entries.
type importer struct {
	*Stage
	FileOptions
	row
	history map[string][]string // the types that each state has had
	now     int64               // the start of each time to live
	known   []string            // the names of the key, the states and the ignored fields
	shown   []byte              // the last row, for FileRow.Text
}

// Import stages the rows of a file in JSON Lines or CSV.
func (s *Stage) Import(ctx context.Context, file io.Reader, options FileOptions) error {
	im := &importer{Stage: s, FileOptions: options, history: statequery.TypeHistory(s.names, s.function)}
	im.known = im.knownNames()
	add := im.addRow
	if s.prefix != nil {
		add = im.addRemoteRow
	}
	for name := range options.Types {
		if _, err := s.named(name); err != nil && s.prefix == nil {
			return invalidFile(fmt.Errorf("--type: %w", err))
		}
	}
	room := func(bytes int) error {
		defer func() { s.reserved.Release() }() // the client may stall
		return s.need(ctx, int64(bytes))
	}
	err := recordtext.EachRow(file, cmp.Or(options.KeyField, "key"), room, func(fields []recordtext.Field) error {
		defer func() { s.reserved.Release() }()
		im.row, im.now = row{values: im.values[:0]}, time.Now().UnixMilli()
		line, err := fields[0].Line, s.need(ctx, rowCost(fields))
		if err == nil {
			err = cmp.Or(ctx.Err(), im.readRow(fields))
		}
		if err == nil {
			im.showRow()
			err = add(ctx)
		}
		if errors.Is(err, membudget.ErrNoMemory) {
			return fmt.Errorf("line %d: %w", line, err)
		}
		return err
	})
	if _, invalid := errors.AsType[*recordtext.FieldError](err); invalid {
		return invalidFile(err)
	}
	if s.plan.Keys == 0 {
		s.plan.note("the file has no rows; the first line of a CSV file is its header")
	} else {
		s.plan.LastRow = &FileRow{Line: im.key.Line, Text: strings.ToValidUTF8(string(im.shown), "\uFFFD")}
	}
	return err
}

func invalidFile(cause error) error {
	return status.Error(status.Invalid, "import-invalid", "cannot import the file", cause.Error()+"\nnothing was changed")
}

func (im *importer) readRow(fields []recordtext.Field) error {
	im.exported = im.KeyField == "" && slices.ContainsFunc(fields, func(f recordtext.Field) bool { return f.Name == "states" && f.Is('{') })
	if !im.exported {
		if err := im.matchCase(fields); err != nil {
			return err
		}
	}
	name := cmp.Or(im.KeyField, "key")
	at := slices.IndexFunc(fields, func(f recordtext.Field) bool { return f.Name == name })
	if at < 0 {
		return fields[0].Lacks(name)
	}
	im.key = fields[at]
	add := im.addValue
	if im.exported {
		add = im.addExported
	}
	for _, f := range slices.Delete(fields, at, at+1) {
		if err := add(f); err != nil {
			return err
		}
	}
	return im.readKey()
}

func (im *importer) readKey() (err error) {
	key, ok := im.key.Text()
	switch {
	case im.keyBytes != nil:
		if !showsAs(string(im.keyBytes), im.key) {
			return im.key.Errorf("key differs from keyBytes; to change the key, remove keyBytes")
		}
		key = im.keyBytes
	case !ok && len(bytes.Trim(key, "-0123456789")) > 0:
		return im.key.Errorf("the key must be UTF-8 text or an integer, not %.80q", key)
	}
	if im.owner, err = im.storedKey(key); err != nil {
		return im.key.Errorf("%v", err)
	}
	return nil
}

func (im *importer) addValue(f recordtext.Field) error {
	switch {
	case slices.Contains(im.Ignore, f.Name) || f.Name == "" && len(f.Value) == 0:
	case im.exported && slices.Contains(im.windows, f.Name):
		im.plan.note("the open windows in state " + f.Name + " are not imported; a savepoint has them")
	case slices.ContainsFunc(im.values, func(other recordtext.Field) bool { return other.Name == f.Name }):
		return f.Errorf("the row has %.80q twice", f.Name)
	case len(im.values) == maxRowStates:
		return f.Errorf("the row has more than %d states", maxRowStates)
	default:
		im.values = append(im.values, f)
	}
	return nil
}

// maxRowStates is the most that a remote function can register.
const maxRowStates = 1024

func (im *importer) addExported(f recordtext.Field) (err error) {
	switch {
	case f.Name == "states" && f.Is('{'):
		for value, err := range f.Members() {
			if err := cmp.Or(err, im.addValue(value)); err != nil {
				return err
			}
		}
	case f.Name == "keyBytes":
		err = json.Unmarshal(f.Value, &im.keyBytes)
	case f.Name == "stored":
		err = json.Unmarshal(f.Value, &im.exact)
	case f.Name == "types":
		err = json.Unmarshal(f.Value, &im.types)
	case f.Name == "expires":
		err = json.Unmarshal(f.Value, &im.expires)
	case !slices.Contains(im.Ignore, f.Name):
		err = errors.New(`a line with "states" must have all values there`)
	}
	if err != nil {
		return f.Errorf("field %.80q: %v", f.Name, err)
	}
	return nil
}

// absent reports whether a field has no value: it is an empty cell or null. However, "" is a
// string, and in an export null is a JSON value.
func (r *row) absent(f recordtext.Field, kind string) bool {
	if f.Cell {
		return len(f.Value) == 0 && (!f.Quoted || kind != "string")
	}
	return f.Is('n') && (!r.exported || kind != "json")
}

func (im *importer) addRow(ctx context.Context) error {
	k := stagedKey{line: im.key.Line, column: im.key.Column}
	var ignored stateSet
	if im.exported {
		for _, name := range im.Ignore {
			ignored |= im.formsOf(name)
		}
		k.states = im.all &^ ignored
	}
	written, size := stateSet(0), 0
	for _, f := range im.values {
		st, err := im.named(f.Name)
		if err != nil {
			return f.Errorf("%v; rename the field, or skip it with --ignore", err)
		}
		if st.bit&ignored != 0 {
			continue
		}
		if st, err = im.formOf(ctx, st, f); err != nil {
			return err
		}
		k.states |= st.forms
		if im.absent(f, st.Type) {
			continue
		}
		if written&st.bit != 0 {
			return f.Errorf("the row has %q twice", st.Name)
		}
		written |= st.bit
		if value, exact := im.exact[f.Name]; exact {
			if err := im.need(ctx, exactCost(f, value, st.bit&im.collections != 0)); err != nil {
				return err
			}
		}
		if st.bit&im.collections != 0 {
			if err := im.addCollection(ctx, st, f); err != nil {
				return err
			}
			continue
		}
		value, err := im.value(st.StateSpec, f)
		switch {
		case err != nil:
		case size+len(value) > stored.MaxValuesBytes:
			err = f.Errorf("the values of the key exceed %d bytes in total; use a map or a list", stored.MaxValuesBytes)
		default:
			size += len(value)
			err = im.put(ctx, f, &statestore.Entry{State: st.id, Key: im.owner, Value: value, Present: true, Expires: st.expiry(im.now)})
		}
		if err == nil {
			err = im.check(ctx, st, im.owner, value, f.Line)
		}
		if err != nil {
			return err
		}
	}
	for i := range im.states {
		if st := &im.states[i]; written&st.bit != 0 {
			if err := im.checkRenamed(st, im.owner, k.states, "import the converted value under its new name"); err != nil {
				return err
			}
		}
	}
	return im.addKey(ctx, im.owner, k, written)
}

// value returns the stored form of a field.
func (r *row) value(spec functions.StateSpec, f recordtext.Field) ([]byte, error) {
	value, exact := r.exact[f.Name]
	if !exact {
		return encode(spec.Name, spec.Type, f)
	}
	if !showsAs(statequery.Value(spec, true, value).Value, f) {
		return nil, differsFromStored(f)
	}
	return value, nil
}

func (st *state) expiry(now int64) int64 {
	if st.Expires == nil {
		return 0
	}
	return now + st.Expires.Millis
}

// put stages an entry that was made from f.
func (im *importer) put(ctx context.Context, f recordtext.Field, e *statestore.Entry) error {
	if len(e.Value) > statestore.MaxValueBytes {
		return f.Errorf("a value has %d bytes; the limit is %d", len(e.Value), statestore.MaxValueBytes)
	}
	return im.addEntry(ctx, im.owner, e)
}

// addRemoteRow replaces all states of the key, because they are stored as one value.
func (im *importer) addRemoteRow(ctx context.Context) error {
	if !im.exported || len(im.Ignore) > 0 {
		im.plan.note("each row replaces all states of its key, because the function is remote")
	}
	var values statefun.Values
	for _, f := range im.values {
		kind := im.types[f.Name]
		if !strings.Contains(kind, "/") { // an export of a module's function has other types
			kind = im.Types[f.Name]
		}
		if !strings.Contains(kind, "/") {
			return f.Errorf("state %.80q of a remote function needs its type, as in --type %.80[1]s=io.statefun.types/int", f.Name)
		}
		shownAs := "json"
		if statefun.Primitive(kind) {
			shownAs = strings.TrimPrefix(kind, "io.statefun.types/")
		}
		if im.absent(f, shownAs) {
			continue
		}
		v := statefun.Value{Name: []byte(f.Name), Type: []byte(kind), Bytes: im.exact[f.Name], Expires: im.expires[f.Name]}
		var err error
		if v.Bytes == nil {
			v.Bytes, err = encodeRemote(kind, f)
		} else if !showsAs(v.Readable(), f) {
			err = differsFromStored(f)
		}
		if err != nil {
			return err
		}
		values = append(values, v)
	}
	k := stagedKey{states: im.all, line: im.key.Line, column: im.key.Column}
	if len(values) == 0 {
		return im.addKey(ctx, im.owner, k, 0)
	}
	entry := statestore.Entry{State: im.states[0].id, Key: im.owner, Value: values.Append(nil), Present: true, Expires: values.Expires()}
	return cmp.Or(im.put(ctx, im.key, &entry), im.addKey(ctx, im.owner, k, im.all))
}
