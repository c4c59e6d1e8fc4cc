package format

import (
	"bytes"
	"strings"
	"testing"
)

func FuzzScalarKey(f *testing.F) {
	for key := range strings.FieldsSeq(`7 07 "" " "a:b" {"id":7} {"id":"é"} {"id":"\n"} {"a":"x","b":"y"} {"a:b":1} {"a":} {:1} {"a":{"b":1}}`) {
		f.Add([]byte(key))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		want, err := flattenAnyKey(data)
		if got, ok := scalarKey(data); ok && (err != nil || !bytes.Equal(got, want)) {
			t.Errorf("%q: got %q, want %q, %v", data, got, want, err)
		}
	})
}
