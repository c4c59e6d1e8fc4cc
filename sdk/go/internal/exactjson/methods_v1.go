//go:build !(go1.27 && goexperiment.jsonv2)

package exactjson

import "reflect"

// Without json/v2, encoding/json calls no further methods, and has no tag option "embed".

const jsonV2 = false

func marshalsV2(reflect.Type) bool   { return false }
func unmarshalsV2(reflect.Type) bool { return false }
