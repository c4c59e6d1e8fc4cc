//go:build !wasip1 || tinygo || purego

package hostjson

// AppendBorrowed is Append.
func AppendBorrowed(b []byte, v any) ([]byte, error) { return Append(b, v) }
