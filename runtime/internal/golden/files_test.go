package golden

import (
	"encoding/json"
	"io/fs"
	"os"
	"reflect"
	"testing"
)

const (
	first  = "testdata/956d86a6/"
	second = "testdata/0aea85b1/"
	third  = "testdata/aa75bfd6/"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func read(path string) []byte { return must(os.ReadFile(path)) }

func readJSON[T any](path string) (value T) {
	must(0, json.Unmarshal(read(path), &value))
	return value
}

// copyOf returns a copy of a folder, for code that writes to it.
func copyOf(t *testing.T, dir fs.FS) string {
	temp := t.TempDir()
	must(0, os.CopyFS(temp, dir))
	return temp
}

func same[T any](t *testing.T, got, want T) {
	if t.Helper(); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}
