//go:build !tinygo

package hostjson

import (
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/weir-run/weir/sdk/abi"
)

// field is a struct field, or a promoted field of an embedded struct, that JSON contains.
type field struct {
	name                string
	typ                 reflect.Type
	node, offset, flags int
	omitAt, omitSize    int // the bytes of the field that are zero if it is omitted
	rank                int // of fields with one name, only a sole one of the lowest rank counts
}

// fieldsOf returns the fields of a struct by the rules of encoding/json, or why it cannot.
func fieldsOf(t reflect.Type) (fields []field, reason string) {
	var all []field
	if reason = collect(&all, t, 0, 0, map[reflect.Type]bool{}); reason != "" {
		return nil, reason
	}
	if len(all) > abi.MaxStructFields {
		return nil, "has more than 256 fields"
	}
	for i := range all {
		hidden := false
		for j := range all {
			hidden = hidden || j != i && all[j].rank <= all[i].rank && all[j].name == all[i].name
		}
		if !hidden {
			fields = append(fields, all[i])
		}
	}
	return fields, ""
}

func collect(all *[]field, t reflect.Type, offset, depth int, embedded map[reflect.Type]bool) (reason string) {
	for i := 0; i < t.NumField() && reason == ""; i++ {
		sf := t.Field(i)
		tag := sf.Tag.Get("json")
		name, options, _ := strings.Cut(tag, ",")
		f := field{name: name, typ: sf.Type, offset: offset + int(sf.Offset), rank: 2 * depth}
		isStruct := sf.Type.Kind() == reflect.Struct
		switch {
		case tag == "-":
		case sf.Anonymous && sf.Type.Kind() == reflect.Pointer:
			return "embeds a pointer"
		case sf.Anonymous && isStruct && name == "":
			if embedded[sf.Type] {
				return "embeds a struct twice"
			}
			embedded[sf.Type] = true
			reason = collect(all, sf.Type, f.offset, depth+1, embedded)
		case !sf.IsExported() && !(sf.Anonymous && isStruct):
		case !sf.IsExported() || strings.ContainsFunc(name, unusual) || !f.apply(strings.Split(options, ",")):
			return "has an unsupported tag on field " + sf.Name
		default:
			if name == "" {
				f.name, f.rank = sf.Name, f.rank+1
			}
			*all = append(*all, f)
		}
	}
	return reason
}

func unusual(r rune) bool {
	return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_-.:/@$#& ", r)
}

// apply sets the options of a tag, and reports whether the host supports them for the field's type.
func (f *field) apply(options []string) bool {
	k := f.typ.Kind()
	scalar := k >= reflect.Bool && k <= reflect.Float64
	if slices.Contains(options, "string") {
		if f.flags |= abi.FieldQuoted; !scalar || custom(f.typ) {
			return false
		}
	}
	empty, zero := slices.Contains(options, "omitempty"), slices.Contains(options, "omitzero")
	switch {
	case !empty && !zero:
	case zero && f.typ == reflect.TypeFor[time.Time]():
		f.flags, f.omitSize = abi.FieldZeroTime, 8
		return knownTimeLayout()
	case zero && hasIsZero(f.typ), (k == reflect.Float32 || k == reflect.Float64) && custom(f.typ):
		return false
	case scalar:
		f.omitSize = int(f.typ.Size())
	case k == reflect.String, k == reflect.Slice && empty:
		f.omitAt, f.omitSize = 8, 8
	case k == reflect.Map && empty:
		f.flags, f.omitSize = abi.FieldIndirect, 8
		return knownMapLayout()
	case k == reflect.Slice, k == reflect.Map, k == reflect.Pointer, k == reflect.Interface:
		f.omitSize = 8
	default: // omitempty has no effect on these
		return !zero && (k == reflect.Struct || k == reflect.Array && f.typ.Len() > 0)
	}
	return true
}

func hasIsZero(t reflect.Type) bool {
	method := reflect.TypeFor[interface{ IsZero() bool }]()
	return t.Implements(method) || reflect.PointerTo(t).Implements(method)
}
