//go:build !wasip1 || tinygo || purego || go1.28

package hostjson

// AppendBorrowed is Append.
func AppendBorrowed(b []byte, v any) ([]byte, error) { return Append(b, v) }
