//go:build !wasip1 || tinygo || purego || go1.28

package hostjson

// AppendBorrowed is Encode for a value of any type.
func AppendBorrowed(b []byte, v any, exact bool) ([]byte, error) { return appendChecked(b, v, exact) }
