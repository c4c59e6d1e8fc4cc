package datadir

import "testing"

func TestADataDirectoryIsFreeAgainWhenItsProcessIsGone(t *testing.T) {
	dir := t.TempDir()
	first, err := Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Lock(dir); err == nil {
		t.Fatal("two hold one directory")
	}
	if err := first.Close(); err != nil { // what the system does for a process that ends
		t.Fatal(err)
	}
	second, err := Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := second.Close(); err != nil {
		t.Fatal(err)
	}
}
