package registry

import (
	"bytes"
	"os"
	"testing"
)

func TestARestoringRecordKeepsItsFields(t *testing.T) {
	want, err := os.ReadFile("testdata/record-v3-restoring")
	if err != nil {
		t.Fatal(err)
	}
	v, err := Decode(want)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := v.Encode(); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}
