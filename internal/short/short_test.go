package short_test

import (
	"bytes"
	"testing"

	"github.com/weir-run/weir/internal/short"
)

const letters = "abcdefghijklmnopqrstuvwxyz"

func TestCopyWritesItsBytesAndNoOthers(t *testing.T) {
	for n := range len(letters) {
		got := bytes.Repeat([]byte("."), len(letters)+1)
		want := bytes.Clone(got)
		copy(want[1:], letters[:n])
		if short.Copy(got[1:], []byte(letters[:n])); !bytes.Equal(got, want) {
			t.Errorf("%d bytes: %s", n, got)
		}
	}
}

func TestCopyIntoTooFewBytesPanics(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("9 bytes were copied into 8")
		}
	}()
	short.Copy(make([]byte, 8, 16), make([]byte, 9))
}

func TestEqualSeesEveryByteAndTheLength(t *testing.T) {
	for n := range len(letters) {
		a := []byte(letters[:n])
		if longer := []byte(letters[:n+1]); !short.Equal(a, bytes.Clone(a)) || short.Equal(a, longer) || short.Equal(longer, a) {
			t.Errorf("%d bytes, beside as many and one more", n)
		}
		for at := range n {
			b := bytes.Clone(a)
			if b[at]++; short.Equal(a, b) {
				t.Errorf("%s and %s are equal", a, b)
			}
		}
	}
}
