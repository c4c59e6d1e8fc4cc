package deployplan

import (
	"cmp"
	"encoding"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
)

// shownText lists the JSON fields whose text a plan shows. Any other text could be a credential,
// as could a URL or an entry of config, so a plan reports only that it differs. Numbers, durations
// and flags are always shown.
var shownText = strings.Fields(`
	acceptLoss access after allow audience audienceClaim backend callers compatibility compression
	deadLetter delivery digest distribution eventTime eventTimeUnit file filter format group
	handler handlers ignoreOffsetsOf ingress inputsAfter into issuer job kafkaPrefix keepOffsetsOf
	keyFormat keyHeader kind malformed missed module moves name namespace noKey origins overlap
	oversize pattern priority private requestHeaders runsBehind schedule signature strategy subject timeZone tombstone
	topic topics type valueType`)

// value is a setting as text.
type value struct {
	text   string
	hidden bool
	zero   bool // the same as an absent setting
}

// settings holds the values of a part by their paths in its JSON.
type settings map[string]value

// settingsOf finds the values by reflection, so that no field of the specification can be missed.
func settingsOf(part any) settings {
	s := settings{}
	s.add("", reflect.ValueOf(part), false)
	return s
}

func (s settings) add(path string, v reflect.Value, shown bool) {
	switch {
	case v.Kind() == reflect.Pointer:
		if v.IsNil() {
			return
		}
		if v.Type() == reflect.TypeFor[*functions.OrderSpec]() { // it matters even if it is empty
			s[path] = value{text: "true"}
		}
		s.add(path, v.Elem(), shown)
	case isScalar(v.Type()):
		s[path] = value{text: scalarText(v), hidden: isText(v.Type()) && !shown, zero: v.IsZero()}
	case v.Kind() == reflect.Struct:
		s.addFields(path, v)
	case v.Kind() == reflect.Map:
		for key, entry := range v.Seq2() {
			at := fmt.Sprintf("%s[%v]", path, key)
			s.add(at, entry, shown)
			if present, ok := s[at]; ok {
				present.zero = false // an empty entry differs from none
				s[at] = present
			}
		}
	case isScalar(v.Type().Elem()):
		var items []string
		for _, item := range v.Seq2() {
			items = append(items, scalarText(item))
		}
		s[path] = value{text: strings.Join(items, ", "), hidden: isText(v.Type().Elem()) && !shown, zero: v.Len() == 0}
	default:
		for i, item := range v.Seq2() {
			s.add(fmt.Sprintf("%s[%v]", path, i), item, shown)
		}
	}
}

func (s settings) addFields(path string, v reflect.Value) {
	for i := range v.NumField() {
		field := v.Type().Field(i)
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch {
		case !field.IsExported() || name == "-":
		case options != "" && v.Field(i).CanInt() && v.Field(i).IsZero(): // 0 stands for the default
		case field.Anonymous && name == "":
			s.add(path, v.Field(i), false)
		default:
			keyExpression := name == "key" && v.Type() == reflect.TypeFor[functions.Decoding]() // other keys may be secret
			label := cmp.Or(name, field.Name)
			if name == "moves" { // the SDKs write this field, and users know it as a migration
				label = "migrates from"
			}
			s.add(strings.TrimPrefix(path+"."+label, "."), v.Field(i), slices.Contains(shownText, name) || keyExpression)
		}
	}
}

func isScalar(t reflect.Type) bool {
	composite := []reflect.Kind{reflect.Struct, reflect.Map, reflect.Slice, reflect.Array, reflect.Pointer}
	return !slices.Contains(composite, t.Kind()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

func isText(t reflect.Type) bool { return t.Kind() == reflect.String || t.Kind() == reflect.Interface }

func scalarText(v reflect.Value) string {
	if m, ok := v.Interface().(encoding.TextMarshaler); ok {
		text, _ := m.MarshalText() // a stored job has been encoded before
		return string(text)
	}
	return fmt.Sprint(v.Interface())
}
