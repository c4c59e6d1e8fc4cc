package exactjson

import (
	"reflect"
	"strconv"
	"unicode/utf8"
)

// Encoded returns a part of v that json.Marshal does not keep, or nil.
// A shadowed field counts only in a stored value: in a message, shadowing is a way to hide a field.
func Encoded(v any, stored bool) *Change {
	return encoded(reflect.ValueOf(v), position{stored: stored})
}

// position says where a part of a value is.
type position struct {
	depth  int
	stored bool
}

func (p position) deeper() position { return position{p.depth + 1, p.stored} }

// maxDepth ends the search in a cycle that json.Marshal has not followed, as in an omitted field.
const maxDepth = 1000

func encoded(v reflect.Value, at position) *Change {
	kind := v.Kind()
	if kind <= reflect.Complex128 || at.depth > maxDepth || kind == reflect.String && utf8.ValidString(v.String()) {
		return nil
	}
	if kind == reflect.Pointer || kind == reflect.Interface {
		return encoded(v.Elem(), at.deeper())
	}
	info := infoOf(v.Type())
	if info.marshals || info.pointerMarshals && v.CanAddr() {
		return besideMarshaler(v, info)
	}
	switch kind {
	case reflect.String:
		return invalidString()
	case reflect.Struct:
		return encodedStruct(v, info, at)
	case reflect.Map:
		return encodedMap(v, at)
	case reflect.Slice, reflect.Array:
		if v.Type().Elem().Kind() <= reflect.Complex128 {
			return nil
		}
		for i := range v.Len() {
			if change := encoded(v.Index(i), at.deeper()); change != nil {
				return change.inElement(i)
			}
		}
	}
	return nil
}

func invalidString() *Change {
	return &Change{what: "JSON replaces invalid UTF-8", fix: "use []byte for binary data, or call strings.ToValidUTF8"}
}

func encodedStruct(v reflect.Value, info *typeInfo, at position) *Change {
	for _, f := range info.hidden {
		if member, err := v.FieldByIndexErr(f.index); at.stored && err == nil && !member.IsZero() {
			return (&Change{what: "JSON drops a shadowed field of " + v.Type().String(), fix: "give it its own name in a json tag, or clear it"}).inMember(f.name)
		}
	}
	for i := range info.fields {
		f := &info.fields[i]
		member, err := v.FieldByIndexErr(f.index)
		switch {
		case err != nil: // a nil embedded pointer
		case !f.omitted():
			if change := encoded(member, at.deeper()); change != nil {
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

func encodedMap(v reflect.Value, at position) *Change {
	for entry := v.MapRange(); entry.Next(); {
		key, change := entry.Key(), encoded(entry.Value(), at.deeper())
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
