//go:build go1.27 && goexperiment.jsonv2 && !tinygo

package hostjson

import (
	"encoding/json/v2"
	"reflect"
)

// jsonV2 reports whether encoding/json is built on encoding/json/v2, as it is since Go 1.27. It
// then knows more methods and tag options.
const jsonV2 = true

// streams reports whether a type has a method that only encoding/json can call.
func streams(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[json.MarshalerTo]()) || t.Implements(reflect.TypeFor[json.UnmarshalerFrom]())
}
