package datadir

import (
	"os"
	"path/filepath"
	"testing"
)

func TestADataDirectoryHasAnIdentityOfItsOwn(t *testing.T) {
	read := func(dir string) string {
		t.Helper()
		id, err := Identity(dir)
		if err != nil || id == "" {
			t.Fatalf("identity %q, %v", id, err)
		}
		return id
	}
	a, b := t.TempDir(), t.TempDir()
	first := read(a)
	if again := read(a); again != first {
		t.Errorf("after a restart it is %s, and was %s", again, first)
	}
	if other := read(b); other == first {
		t.Error("two directories have one identity")
	}
	if err := os.WriteFile(filepath.Join(a, identityName), make([]byte, len(first)), 0o600); err != nil { // as a power cut may leave it
		t.Fatal(err)
	}
	if torn := read(a); torn == first || torn != read(a) {
		t.Errorf("after a power cut it is %q", torn)
	}
}
