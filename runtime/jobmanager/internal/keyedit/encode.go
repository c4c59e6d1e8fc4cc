package keyedit

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/recordtext"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
)

// encode reverses statequery.Value. name is the state that the field is part of.
func encode(name, kind string, f recordtext.Field) ([]byte, error) {
	if statequery.IsCollection(kind) {
		return encodeItems(name, kind, f)
	}
	var value []byte
	var ok bool
	want := "base64 text"
	switch {
	case !utf8.Valid(f.Value):
		want = "UTF-8; save the file in that encoding"
	case kind == "json":
		_, ok = f.JSON()
		value, want = f.Value, "JSON"
	case kind == "string":
		value, ok = f.Text()
		want = "a string of Unicode text"
	case kind == "int64" || functions.Aggregated(kind):
		text, _ := f.Text() // many programs write long integers as strings
		n, err := strconv.ParseInt(string(bytes.TrimSpace(text)), 10, 64)
		value, ok, want = binary.LittleEndian.AppendUint64(nil, uint64(n)), err == nil, "a 64-bit integer in plain digits"
	default:
		text, isText := f.Text()
		decoded, err := base64.StdEncoding.AppendDecode(nil, text)
		value, ok = decoded, isText && err == nil
	}
	if !ok {
		return nil, badValue(name, f, want)
	}
	return value, nil
}

func badValue(state string, f recordtext.Field, want string) error {
	return f.Errorf("state %q: %#.80q is not %s", state, f.Value, want)
}

// encodeItems returns a map or a list in the form that statequery.Items reads.
func encodeItems(name, kind string, f recordtext.Field) (items []byte, _ error) {
	err := eachItem(name, kind, f, func(key, value []byte) error {
		items = functions.AppendPart(functions.AppendPart(items, key), value)
		return nil
	})
	return items, err
}

// eachItem visits the stored keys and values of a map or a list, in the order of the file.
func eachItem(name, kind string, f recordtext.Field, visit func(key, value []byte) error) error {
	keys, values, _ := functions.MapType(kind)
	opening, want := byte('{'), "a JSON object"
	if keys == functions.List {
		opening, want = '[', "a JSON array"
	}
	f, ok := f.JSON()
	if !ok || !f.Is(opening) {
		return badValue(name, f, want)
	}
	var n int64
	for item, err := range f.Members() {
		if err != nil {
			return err
		}
		if keys == "int64" {
			if n, err = strconv.ParseInt(item.Name, 10, 64); err != nil {
				return item.Errorf("state %q: the map key %.80q is not a 64-bit integer", name, item.Name)
			}
		}
		key := []byte(item.Name)
		if keys != "string" {
			number := functions.MapNumber(n)
			key = number[:]
		}
		value, err := encode(name, values, item)
		if err == nil {
			err = visit(key, value)
		}
		if err != nil {
			return err
		}
		n++
	}
	return nil
}

func encodeRemote(kind string, f recordtext.Field) ([]byte, error) {
	if !statefun.Primitive(kind) {
		return encode(f.Name, "json", f)
	}
	text, isText := f.Text()
	value, err := statefun.ParsePrimitive(kind, string(text))
	if err != nil || !isText && strings.HasSuffix(kind, "/string") {
		return nil, badValue(f.Name, f, "of type "+kind)
	}
	return value, nil
}

// showsAs reports whether a field still has the JSON that an export wrote for a value. Otherwise the
// exact bytes beside it would silently override an edit.
func showsAs(value any, f recordtext.Field) bool {
	decode := func(text []byte) (v any) {
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		_ = d.Decode(&v) // both texts are valid
		return v
	}
	written, err := json.Marshal(value)
	return err == nil && reflect.DeepEqual(decode(written), decode(f.Value))
}

func differsFromStored(f recordtext.Field) error {
	return f.Errorf(`state %q differs from its bytes in "stored"; to change the value, remove it there`, f.Name)
}
