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
	omitAt, omitSize    int           // the bytes of the field that are zero if it is omitted
	rank                int           // of fields with one name, only a sole one of the lowest rank counts
	zeroMask            []byte        // the bits that are zero if it is omitted, where omitSize does not suffice
	via                 []indirection // offset is relative to the target of the last one
}

// indirection is an embedded pointer on the way to a promoted field.
type indirection struct {
	typ          reflect.Type
	node, offset int
}

// maxZeroMask is the size above which the guest tests whether a field is zero.
const maxZeroMask = 512

// fieldsOf returns the fields of a struct by the rules of encoding/json, or why it cannot.
func fieldsOf(t reflect.Type) (fields []field, reason string) {
	var all []field
	if reason = collect(&all, t, field{}, map[reflect.Type]bool{t: true}); reason != "" {
		return nil, reason
	}
	if len(all) > abi.MaxStructFields {
		return nil, "has more than 256 fields"
	}
	for i := range all {
		hidden := false
		for j := range all {
			hidden = hidden || j != i && all[j].rank <= all[i].rank && all[j].name == all[i].name
			// For a name in a third spelling, the host takes the first field, and v2 the outermost.
			if jsonV2 && j > i && all[j].rank/2 < all[i].rank/2 && all[j].name != all[i].name && strings.EqualFold(all[j].name, all[i].name) {
				return nil, "has the fields " + all[i].name + " and " + all[j].name
			}
		}
		if !hidden {
			fields = append(fields, all[i])
		}
	}
	return fields, ""
}

// collect adds the fields of a struct. They inherit the position, flags and rank of outer.
func collect(all *[]field, t reflect.Type, outer field, embedded map[reflect.Type]bool) (reason string) {
	for i := 0; i < t.NumField() && reason == ""; i++ {
		sf := t.Field(i)
		tag := sf.Tag.Get("json")
		name, options, _ := strings.Cut(tag, ",")
		if strings.ContainsFunc(name, unusual) || jsonV2 && slices.ContainsFunc(strings.Split(options, ","), v2Option) {
			return "has an unsupported tag on field " + sf.Name
		}
		f := field{name: name, typ: sf.Type, offset: outer.offset + int(sf.Offset), flags: outer.flags, rank: outer.rank, via: outer.via}
		inner := sf.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		isStruct := inner.Kind() == reflect.Struct
		switch {
		case tag == "-":
		case sf.Anonymous && isStruct && name == "":
			if embedded[inner] {
				return "embeds a struct twice"
			}
			if inner != sf.Type {
				if inner.Size() == 0 {
					return "embeds a pointer to an empty struct"
				}
				f.via, f.offset = append(slices.Clip(f.via), indirection{typ: sf.Type, offset: f.offset}), 0
				if !sf.IsExported() {
					f.flags = abi.FieldEncodeOnly
				}
			}
			embedded[inner], f.rank = true, f.rank+2
			reason = collect(all, inner, f, embedded)
		case !sf.IsExported() && !(sf.Anonymous && isStruct):
		case !sf.IsExported() || !f.apply(strings.Split(options, ",")):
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
	return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_-.:/@$#& %+*=?!|~^;()[]{}<>", r)
}

// v2Option reports whether an option may mean something else since encoding/json/v2, which has
// "embed", "case:" and "format:", and ends an option at any punctuation.
func v2Option(option string) bool {
	return option == "embed" || strings.ContainsFunc(option, func(r rune) bool { return !unicode.IsLetter(r) })
}

// apply sets the options of a tag, and reports whether the host supports them for the field's type.
func (f *field) apply(options []string) bool {
	k := f.typ.Kind()
	scalar := k >= reflect.Bool && k <= reflect.Float64
	if slices.Contains(options, "string") {
		if f.flags |= abi.FieldQuoted; !quotable(f.typ) {
			return false
		}
	}
	empty, zero := slices.Contains(options, "omitempty"), slices.Contains(options, "omitzero")
	if zero && f.typ != reflect.TypeFor[time.Time]() && (hasIsZero(f.typ) || f.typ.Size() > maxZeroMask || f.typ.Size() == 0) {
		if k == reflect.Interface || f.flags&abi.FieldQuoted != 0 || f.typ.Size() == 0 {
			return false
		}
		f.flags, zero = f.flags|abi.FieldAskZero, k == reflect.Pointer // nil is omitted without a call
	}
	switch {
	case !empty && !zero:
	case zero && f.typ == reflect.TypeFor[time.Time]():
		f.flags, f.omitSize = f.flags|abi.FieldZeroTime, 8
		return knownTimeLayout()
	case zero && (k == reflect.Struct || k == reflect.Array), (k == reflect.Float32 || k == reflect.Float64) && methodsOf(f.typ) != nil:
		f.zeroMask = make([]byte, f.typ.Size())
		markZero(f.zeroMask, f.typ)
	case scalar:
		f.omitSize = int(f.typ.Size())
	case k == reflect.String, k == reflect.Slice && empty:
		f.omitAt, f.omitSize = 8, 8
	case k == reflect.Map && empty:
		f.flags, f.omitSize = f.flags|abi.FieldIndirect, 8
		return knownMapLayout()
	case k == reflect.Slice, k == reflect.Map, k == reflect.Pointer, k == reflect.Interface:
		f.omitSize = 8
	default: // omitempty has no effect on these
		return !zero && (k == reflect.Struct || k == reflect.Array && f.typ.Len() > 0)
	}
	return true
}

// quotable reports whether the host supports the option "string" for a type.
func quotable(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.Kind() >= reflect.Bool && t.Kind() <= reflect.Float64 && methodsOf(t) == nil
}

// markZero sets the bits that reflect.Value.IsZero depends on.
func markZero(mask []byte, t reflect.Type) {
	size := int(t.Size())
	switch t.Kind() {
	case reflect.Struct:
		for i := range t.NumField() {
			if f := t.Field(i); f.Name != "_" {
				markZero(mask[f.Offset:], f.Type)
			}
		}
		return
	case reflect.Array:
		for at := 0; at < size; at += int(t.Elem().Size()) {
			markZero(mask[at:], t.Elem())
		}
		return
	case reflect.String:
		mask, size = mask[8:], 8
	case reflect.Slice, reflect.Interface:
		size = 8
	}
	for i := range size {
		mask[i] = 0xFF
	}
	switch t.Kind() { // zero has either sign
	case reflect.Float32, reflect.Float64:
		mask[size-1] = 0x7F
	case reflect.Complex64, reflect.Complex128:
		mask[size/2-1], mask[size-1] = 0x7F, 0x7F
	}
}

type zeroer interface{ IsZero() bool }

func hasIsZero(t reflect.Type) bool {
	method := reflect.TypeFor[zeroer]()
	return t.Implements(method) || reflect.PointerTo(t).Implements(method)
}
