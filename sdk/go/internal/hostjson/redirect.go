//go:build wasip1 && !tinygo

package hostjson

import (
	"bytes"
	"reflect"
	"unsafe"
)

// weir build patches encoding/json to try these functions first. The linker merges the variables
// with those of the patch, and drops them if the module has no patch or no use for them.
var (
	//go:linkname decodeHook encoding/json.weirDecode
	decodeHook = redirectDecode
	//go:linkname encodeHook encoding/json.weirEncode
	encodeHook = redirectEncode
	//go:linkname decodeHookV2 encoding/json.weirDecodeV2
	decodeHookV2 = redirectDecode
	//go:linkname encodeHookV2 encoding/json.weirEncodeV2
	encodeHookV2 = redirectEncode
)

var (
	// redirectsLeft limits nesting through marshalers, because a failure repeats the work of each
	// level. It is 0 until this package is initialized; others may use encoding/json before that.
	redirectsLeft = maxRedirects()
	// spare is the buffer for json.Marshal, or nil while it is in use.
	spare []byte
)

const maxSpare = 64 << 10

//go:noinline
func maxRedirects() int { return 2 }

// redirectDecode leaves a target that is not zero to encoding/json, which merges into it.
func redirectDecode(text []byte, v any) bool {
	if !testedRelease {
		return false
	}
	t, p := reflect.TypeOf(v), unpack(&v).data
	if redirectsLeft == 0 || p == nil || t.Kind() != reflect.Pointer || t.Name() != "" || crowded && avoidHost(text) {
		return false
	}
	t = t.Elem()
	if target := unsafe.Slice((*byte)(p), t.Size()); len(target) == 0 || bytes.Count(target, []byte{0}) != len(target) {
		return false
	}
	redirectsLeft--
	saved := checks // the program's own calls keep the results of encoding/json
	checks.numberType = 0
	defer func() { redirectsLeft++; checks = saved }()
	c := codecOf(t).codec
	return c != nil && c.unmarshal(text, p)
}

// redirectEncode appends to b, or returns a new slice if b is nil.
func redirectEncode(b []byte, v any) ([]byte, bool) {
	if redirectsLeft == 0 {
		return nil, false
	}
	redirectsLeft--
	ownMarshals++
	marks := checks.marks
	defer func() { redirectsLeft++; ownMarshals--; checks.marks = marks }()
	if b != nil {
		return appendValue(b, v, 0)
	}
	b, spare = spare, nil
	text, ok := appendValue(b, v, 0)
	if !ok || cap(text) > maxSpare {
		spare = b
		return text, ok
	}
	own := bytes.Clone(text)
	spare = text[:0]
	return own, true
}
