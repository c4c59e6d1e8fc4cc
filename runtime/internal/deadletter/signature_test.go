package deadletter

import (
	"encoding/json"
	"testing"
)

// Letters outlive releases, so their signatures must not change.
func TestGoldenSignature(t *testing.T) {
	var ledger Ledger
	l, err := Decode(goldenEntries(t)["stored-3-2/0"])
	if err == nil {
		err = json.Unmarshal([]byte(`{"signingKey":"key"}`), &ledger)
	}
	if got := ledger.Sign(l.Digest()); err != nil || got != "a4abbb6e0040a1381a46e7a0681703cd72f31c01815dbf2f4517b19e4764c198" {
		t.Errorf("got %s, %v", got, err)
	}
}
