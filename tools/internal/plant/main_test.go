package main

import (
	"strings"
	"testing"
)

func TestAPatchAppliesOnlyIfItMatchesOnePlace(t *testing.T) {
	read := func(string) ([]byte, error) { return []byte("package a\n\tsync()\n\tack()\n\tsync()\n"), nil }
	files, err := plant("A comment.\n\n@@ a.go\n-sync()\n+skip()\n ack()\n", read)
	if want := "package a; import " + plantedImport + "\nskip()\nack()\n\tsync()\n"; err != nil || files["a.go"] != want {
		t.Errorf("got %q, %v; want %q", files["a.go"], err, want)
	}
	for line, want := range map[string]string{"sync()": "2 places", "gone()": "0 places"} {
		if _, err := plant("@@ a.go\n-"+line, read); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error about %s", line, err, want)
		}
	}
}
