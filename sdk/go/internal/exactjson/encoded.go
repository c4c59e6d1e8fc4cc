package exactjson

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"unicode/utf8"
)

// Encoded returns a part of v that json.Marshal does not keep, or nil.
func Encoded(v any) *Change { return encoded(reflect.ValueOf(v), 0) }

// maxDepth ends the search in a cycle that json.Marshal has not followed, as in an omitted field.
const maxDepth = 1000

func encoded(v reflect.Value, depth int) *Change {
	kind := v.Kind()
	if kind <= reflect.Complex128 || depth > maxDepth || kind == reflect.String && utf8.ValidString(v.String()) {
		return nil
	}
	if kind == reflect.Pointer || kind == reflect.Interface {
		return encoded(v.Elem(), depth+1)
	}
	info := infoOf(v.Type())
	if info.marshals || info.pointerMarshals && v.CanAddr() {
		return besideTime(v, info)
	}
	switch kind {
	case reflect.String:
		return invalidString()
	case reflect.Struct:
		return encodedStruct(v, info, depth)
	case reflect.Map:
		return encodedMap(v, depth)
	case reflect.Slice, reflect.Array:
		if v.Type().Elem().Kind() <= reflect.Complex128 {
			return nil
		}
		for i := range v.Len() {
			if change := encoded(v.Index(i), depth+1); change != nil {
				return change.inElement(i)
			}
		}
	}
	return nil
}

func invalidString() *Change {
	return &Change{what: "JSON replaces invalid UTF-8", fix: "use []byte for binary data, or call strings.ToValidUTF8"}
}

func encodedStruct(v reflect.Value, info *typeInfo, depth int) *Change {
	for i := range info.fields {
		f := &info.fields[i]
		member, err := v.FieldByIndexErr(f.index)
		switch {
		case err != nil: // a nil embedded pointer
		case !f.omitted():
			if change := encoded(member, depth+1); change != nil {
				return change.inMember(f.name)
			}
		case member.IsZero():
		case info.pointerMarshals:
			return &Change{what: "JSON drops the data of " + v.Type().String(), fix: "use a pointer, because only *" + v.Type().String() + " has a marshaler"}
		case implements[error](reflect.PointerTo(v.Type())):
			return &Change{what: "JSON drops the data of an error", fix: "use the result of its Error method"}
		default:
			return f.loss(v.Type()).inMember(f.name)
		}
	}
	return nil
}

func encodedMap(v reflect.Value, depth int) *Change {
	for entry := v.MapRange(); entry.Next(); {
		key, change := entry.Key(), encoded(entry.Value(), depth+1)
		if key.Kind() == reflect.String && !utf8.ValidString(key.String()) {
			change = invalidString()
		}
		switch {
		case change == nil:
		case key.CanInt():
			return change.inMember(strconv.FormatInt(key.Int(), 10))
		case key.CanUint():
			return change.inMember(strconv.FormatUint(key.Uint(), 10))
		default:
			return change.inMember(key.String())
		}
	}
	return nil
}

// besideTime finds the data that a struct loses by inheriting the marshaler of time.Time.
func besideTime(v reflect.Value, info *typeInfo) *Change {
	if info.time == nil || !v.CanInterface() {
		return nil
	}
	embedded, err := v.FieldByIndexErr(info.time)
	if err != nil {
		return nil
	}
	for _, f := range info.fields {
		member, err := v.FieldByIndexErr(f.index)
		if err != nil || member.IsZero() || f.unexported || slices.Equal(f.index, info.time) {
			continue
		}
		whole, _ := json.Marshal(v.Interface()) // after an error, the texts differ
		if part, err := json.Marshal(embedded.Interface()); err != nil || !bytes.Equal(whole, part) {
			return nil
		}
		return (&Change{what: "JSON drops the fields beside an embedded time.Time", fix: "give the time a field name"}).inMember(f.name)
	}
	return nil
}
