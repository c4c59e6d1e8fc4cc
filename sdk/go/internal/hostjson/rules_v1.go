//go:build !(go1.27 && goexperiment.jsonv2) && !tinygo

package hostjson

import "reflect"

const jsonV2 = false

func streams(reflect.Type) bool { return false }
