package deadletter

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/weir-run/weir/router"
)

// HeaderSignature authenticates a letter that has an end user's claims. Without it, anyone who can
// write to the topic could choose the user of a redrive.
const HeaderSignature = "weir-signature"

// Digest hashes the identity of a letter, and everything that its redrive delivers.
func (l *Letter) Digest() []byte {
	parts := [][]byte{l.Record.Key, l.Record.Value, l.Ext()}
	for _, name := range []string{HeaderUID, HeaderRef, HeaderIdempotency, HeaderFunction, HeaderKey, HeaderOrigin, HeaderCaller, HeaderCallerKey, router.LetterIngress} {
		parts = append(parts, []byte(l.Fields[name]))
	}
	h := sha256.New()
	for _, part := range parts {
		fmt.Fprintf(h, "%d:%s", len(part), part)
	}
	return h.Sum(nil)
}

// Sign returns the HeaderSignature for a Digest. The first call creates the ledger's key, so the
// ledger must commit with the letter.
func (l *Ledger) Sign(digest []byte) string {
	if l.SigningKey == "" {
		l.SigningKey, l.Marked = rand.Text(), true
	}
	mac := hmac.New(sha256.New, []byte(l.SigningKey))
	mac.Write(digest)
	return hex.EncodeToString(mac.Sum(nil))
}

// Signed reports whether the ledger made a signature.
func (l *Ledger) Signed(digest []byte, signature string) bool {
	return l.SigningKey != "" && hmac.Equal([]byte(l.Sign(digest)), []byte(signature))
}
