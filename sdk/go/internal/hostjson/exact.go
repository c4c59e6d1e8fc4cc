package hostjson

import (
	"reflect"
	"runtime"
	"sync/atomic"

	"github.com/weir-run/weir/sdk/go/internal/exactjson"
)

// checks starts with the check block of the ABI. Searching a value for changes is slow in a module,
// so only conversions with a mark are searched. The host marks the few in which it sees a change,
// and the guest all that encoding/json does.
var checks struct {
	marks, numberType uint64

	tolerated uint64 // marks until the next search; 0 in edition 2
	searches  uint64 // in edition 1
}

// Edition 1 searches a sample, so that a program that works keeps its speed and stays within its fuel.
const (
	unsampledSearches = 256
	searchPeriod      = 61
	maxSampledBytes   = 32 << 10
)

// counted reports whether checks is in use. Natively, tests may run in parallel, and every
// conversion is searched.
func counted() bool { return runtime.GOARCH == "wasm" || runtime.Compiler == "tinygo" || Available() }

func mark() {
	if counted() {
		checks.marks++
	}
}

// Marked reports whether the result of a [Direct] conversion must be discarded, and the value be
// converted by [Decode], [Encode] or [AppendBorrowed].
func Marked() bool { return checks.marks > checks.tolerated }

// due reports whether to search the conversion that has just ended.
func due(size int, exact bool) bool {
	if !counted() {
		return true
	}
	if checks.marks == 0 || !exact && !Marked() {
		return false
	}
	checks.marks = 0
	if !exact && checks.numberType == 0 { // not an edition 1 run in a later module
		checks.searches++
		if checks.searches == unsampledSearches {
			checks.tolerated = searchPeriod - 1
		}
	}
	return exact || size <= maxSampledBytes
}

// Warn receives the warnings of edition 1. A module replaces it with its log.
var Warn = func(line string) { println(line) }

var warnings atomic.Uint64

// judge returns a change as an error if exact is set, and otherwise warns of it.
func judge(change *exactjson.Change, exact bool) error {
	const unlimited = 16
	if change == nil {
		return nil
	}
	if exact {
		return change
	}
	if n := warnings.Add(1); n < unlimited || n&(n-1) == 0 {
		Warn("[weir:json-changes-value] " + change.Error() + "; weir.Edition(2) keeps such a value or fails (weir help editions)")
	}
	return nil
}

// Decode is [Unmarshal] that does not change a value silently. If exact is set, interfaces keep long
// numbers as json.Number, and any other change is an error. Otherwise a change causes a warning.
func Decode[T any](c *Codec, text []byte, exact bool) (*T, error) {
	p, err := func() (*T, error) {
		defer KeepLongNumbers(KeepLongNumbers(exact))
		return Unmarshal[T](c, text)
	}()
	if !due(len(text), exact) || err != nil {
		return p, err
	}
	change, long := exactjson.Decoded(text, reflect.TypeFor[T](), exact)
	if change == nil && long {
		p = new(T)
		return p, exactjson.Unmarshal(text, p)
	}
	return p, judge(change, exact)
}

// Encode is [Marshal] for state, with the checks of [Decode].
func Encode[T any](c *Codec, b []byte, v T, exact bool) ([]byte, error) {
	out, err := Marshal(c, b, v)
	if !due(len(out)-len(b), exact) || err != nil {
		return out, err
	}
	return out, judge(exactjson.Encoded(v, true), exact)
}

// appendChecked is [Append] with the checks of [Decode].
func appendChecked(b []byte, v any, exact bool) ([]byte, error) {
	out, err := Append(b, v)
	if !due(len(out)-len(b), exact) || err != nil {
		return out, err
	}
	return out, judge(exactjson.Encoded(v, false), exact)
}
