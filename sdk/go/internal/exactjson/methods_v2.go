//go:build go1.27 && goexperiment.jsonv2

package exactjson

import (
	"encoding"
	"encoding/json/v2"
	"reflect"
)

const jsonV2 = true

// These are the further methods that encoding/json calls if it is built on json/v2.

func marshalsV2(t reflect.Type) bool {
	return implements[json.MarshalerTo](t) || implements[encoding.TextAppender](t)
}

func unmarshalsV2(t reflect.Type) bool { return implements[json.UnmarshalerFrom](t) }
