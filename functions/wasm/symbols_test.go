package wasm

import (
	"bytes"
	"testing"
)

func FuzzGoSymbols(f *testing.F) {
	for _, fill := range []string{"", "\xff", "\x08\x00\x00\x00"} {
		f.Add(bytes.Repeat([]byte(fill), 100))
	}
	f.Fuzz(func(t *testing.T, table []byte) {
		goSymbols(append([]byte("\xf1\xff\xff\xff\x00\x00\x01\x08"), table...), func(_ uint32, name []byte) {
			if len(name) > maxNameBytes {
				t.Errorf("a name has %d bytes", len(name))
			}
		})
	})
}
