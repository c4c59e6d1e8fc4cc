package exactjson

import (
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// typeInfo is how encoding/json treats a type.
type typeInfo struct {
	marshals, pointerMarshals, unmarshals bool

	fields []field      // of a struct, including promoted ones
	hidden []field      // those that a field of the same name shadows
	others reflect.Type // the elements of an embedded map, which gets the members without a field

	// A struct that inherits a method from an embedded field converts only that field. These are
	// the fields that may have provided one.
	marshalers, unmarshalers []int
}

// field is a struct field that holds data and is not tagged "-".
type field struct {
	name   string
	index  []int
	typ    reflect.Type
	quoted bool
	embed  bool
	strict bool // the case of its name must match
	rank   int  // of exported fields with one name, only a sole one of the lowest rank is converted

	unexported, ambiguous bool // the reasons for which JSON omits it
}

// infos caches infoOf. Tests of a module may run in parallel.
var infos struct {
	sync.Mutex
	byType map[reflect.Type]*typeInfo
}

func infoOf(t reflect.Type) *typeInfo {
	infos.Lock()
	defer infos.Unlock()
	if infos.byType == nil {
		infos.byType = map[reflect.Type]*typeInfo{}
	}
	info := infos.byType[t]
	if info == nil {
		info = describe(t)
		infos.byType[t] = info
	}
	return info
}

func describe(t reflect.Type) *typeInfo {
	p := reflect.PointerTo(t)
	info := &typeInfo{marshals: marshals(t), pointerMarshals: marshals(p)}
	info.unmarshals = unmarshals(p)
	if t.Kind() != reflect.Struct {
		return info
	}
	all := collect(t, nil, []reflect.Type{t})
	for i, f := range all {
		if f.embed && f.typ.Kind() == reflect.Map {
			info.others = f.typ.Elem()
		}
		shadowed := false
		for j, other := range all {
			if j != i && other.name == f.name && !other.unexported && !f.unexported {
				shadowed, f.ambiguous = shadowed || other.rank < f.rank, f.ambiguous || other.rank == f.rank
			}
		}
		if shadowed {
			info.hidden = append(info.hidden, f)
		} else {
			info.fields = append(info.fields, f)
		}
	}
	info.marshalers, info.unmarshalers = providers(t, marshals), providers(t, unmarshals)
	return info
}

func implements[I any](t reflect.Type) bool { return t.Implements(reflect.TypeFor[I]()) }

func marshals(t reflect.Type) bool {
	return implements[json.Marshaler](t) || implements[encoding.TextMarshaler](t) || marshalsV2(t)
}

func unmarshals(t reflect.Type) bool {
	return implements[json.Unmarshaler](t) || implements[encoding.TextUnmarshaler](t) || unmarshalsV2(t)
}

// collect returns the fields of a struct that is embedded at an index, inside the structs of outer.
func collect(t reflect.Type, index []int, outer []reflect.Type) (fields []field) {
	// Generated Protobuf messages have unexported caches, which a user cannot tag.
	generated := t.NumField() > 0 && strings.HasPrefix(t.Field(0).Type.PkgPath(), "google.golang.org/protobuf/internal/")
	for i := range t.NumField() {
		sf := t.Field(i)
		tag, inner := sf.Tag.Get("json"), sf.Type
		name, options, _ := strings.Cut(tag, ",")
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		embed := jsonV2 && options == "embed" && sf.IsExported()
		embedded := (sf.Anonymous || embed) && inner.Kind() == reflect.Struct
		f := field{name: name, index: append(slices.Clip(index), i), typ: sf.Type, embed: embed, rank: 2 * len(index)}
		f.quoted, f.unexported = slices.Contains(strings.Split(options, ","), "string"), !sf.IsExported() && !embedded
		f.strict = jsonV2 && slices.Contains(strings.Split(options, ","), "case:strict")
		switch {
		case tag == "-", sf.Name == "_", generated && f.unexported, isLock(inner):
		case embedded && name == "":
			if !slices.Contains(outer, inner) {
				fields = append(fields, collect(inner, f.index, append(outer, inner))...)
			}
		default:
			if name == "" {
				f.name, f.rank = sf.Name, f.rank+1
			}
			fields = append(fields, f)
		}
	}
	return fields
}

func isLock(t reflect.Type) bool { return t.PkgPath() == "sync" && t.Name() != "Map" }

func (f *field) omitted() bool { return f.unexported || f.ambiguous }

// loss explains why JSON omits a field of t.
func (f *field) loss(t reflect.Type) *Change {
	if f.ambiguous {
		return &Change{what: "JSON drops the fields of " + t.String() + " that share a name", fix: "give each its own name in a json tag"}
	}
	return &Change{what: "JSON drops an unexported field of " + t.String(), fix: "export the field, or tag it `json:\"-\"` to leave it out"}
}

// lookup returns the field that a member of the input is meant for, or nil.
func (info *typeInfo) lookup(name string) (found *field) {
	for i := range info.fields {
		switch f := &info.fields[i]; {
		case f.name == name && !f.omitted():
			return f
		case (found == nil || found.omitted()) && (f.name == name || !f.strict && strings.EqualFold(f.name, name)):
			found = f
		}
	}
	return found
}

// OmitsFields reports whether t is a struct with fields that JSON may silently leave out.
func OmitsFields(t reflect.Type) bool {
	if t.Kind() != reflect.Struct {
		return false
	}
	info := infoOf(t)
	omits := info.hidden != nil || slices.ContainsFunc(info.fields, func(f field) bool { return f.omitted() })
	return info.marshalers != nil || info.unmarshalers != nil || omits && !(info.marshals && info.unmarshals)
}
