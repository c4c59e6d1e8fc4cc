package exactjson

import (
	"bytes"
	"encoding/json"
	"reflect"

	"github.com/weir-run/weir/sdk/abi"
)

// Unmarshal is json.Unmarshal of valid text, except that an interface gets a json.Number for each
// number that a float64 would round.
func Unmarshal(text []byte, p any) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(p); err != nil {
		return err
	}
	narrow(reflect.ValueOf(p))
	return nil
}

// narrow applies narrowAny to the interfaces in an addressable value.
func narrow(v reflect.Value) {
	if v.Kind() <= reflect.Complex128 || infoOf(v.Type()).unmarshals {
		return
	}
	switch v.Kind() {
	case reflect.Interface:
		if !v.IsNil() {
			v.Set(reflect.ValueOf(narrowAny(v.Interface())))
		}
	case reflect.Pointer:
		narrow(v.Elem())
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			narrow(v.Index(i))
		}
	case reflect.Map:
		element := reflect.New(v.Type().Elem()).Elem()
		for entry := v.MapRange(); entry.Next(); {
			element.Set(entry.Value())
			narrow(element)
			v.SetMapIndex(entry.Key(), element)
		}
	case reflect.Struct:
		for _, f := range infoOf(v.Type()).fields {
			if member, err := v.FieldByIndexErr(f.index); err == nil && !f.omitted() {
				narrow(member)
			}
		}
	}
}

// narrowAny replaces each json.Number that fits with a float64.
func narrowAny(value any) any {
	switch v := value.(type) {
	case json.Number:
		if f, err := v.Float64(); err == nil && !abi.UntypedKeepsText(f, string(v)) {
			return f
		}
	case []any:
		for i := range v {
			v[i] = narrowAny(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = narrowAny(v[key])
		}
	}
	return value
}
