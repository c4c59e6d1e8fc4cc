package model

import "testing"

func TestErasureRemovesAllOfOneKeyPermanently(t *testing.T) {
	m := New()
	read := func(key, part, got, want string) {
		t.Helper()
		wantError(t, m.ReadProfile(key, part, func() (string, error) { return got, nil }), want)
	}
	m.AddProfile("a", "ann")
	m.AddProfile("b", "bob")

	m.Erasing("a")
	read("a", ProfileState, "ann, ann, ann", "")
	read("a", ProfileState, ", ann, ann", "damaged key")
	read("a", ProfileRun, "", "")
	read("a", ProfileResponse, "ann", "incomplete erasure")
	read("b", ProfileRun, "", "damaged key")

	m.Erasing("b")
	overlapping := func() (string, error) { m.Erased("b"); return "bob", nil }
	wantError(t, m.ReadProfile("b", ProfileRun, overlapping), "")
	read("b", ProfileRun, "bob", "incomplete erasure")
	read("b", ProfileState, "", "")
	read("b", ProfileState, ", ", "incomplete erasure")
}
