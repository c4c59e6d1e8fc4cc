package short_test

import (
	"bytes"
	"testing"

	"github.com/weir-run/weir/internal/base/short"
)

const letters = "abcdefghijklmnopqrstuvwxyz"

func TestCopyWritesItsBytesAndNoOthers(t *testing.T) {
	for n := range len(letters) {
		got := bytes.Repeat([]byte("."), len(letters)+1)
		want := bytes.Clone(got)
		copy(want[1:], letters[:n])
		if short.Copy(got, 1, []byte(letters[:n])); !bytes.Equal(got, want) {
			t.Errorf("%d bytes: %s", n, got)
		}
	}
}

func TestBytesBeyondTheLengthAreNeitherWrittenNorRead(t *testing.T) {
	for n := 1; n < len(letters); n++ {
		for _, at := range []int{-1, 2} {
			room, b := make([]byte, n+1, 2*len(letters)), []byte(letters[:n])
			if !panics(func() { short.Copy(room, at, b) }) || !panics(func() { short.Equal(room, at, b) }) {
				t.Errorf("%d bytes at %d of %d", n, at, len(room))
			}
		}
	}
}

func panics(f func()) (did bool) {
	defer func() { did = recover() != nil }()
	f()
	return false
}

func TestEqualSeesEveryByteAndNoOthers(t *testing.T) {
	for n := range len(letters) {
		a := []byte("." + letters)
		if !short.Equal(a, 1, []byte(letters[:n])) {
			t.Errorf("%d bytes differ from themselves", n)
		}
		for at := range n {
			b := []byte(letters[:n])
			if b[at]++; short.Equal(a, 1, b) {
				t.Errorf("%s begins with %s", a[1:], b)
			}
		}
	}
}
