package deadletters

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/sdk/abi"
)

const unsignedClaims = "has an end user's claims without a valid signature of this job"

// signedDigest is what remains to be checked of a letter with claims.
type signedDigest struct {
	digest    []byte
	signature string
}

// claimsToVerify returns nil if a redrive of l, which was made from the parsed letter, has no claims.
func claimsToVerify(l *Letter, parsed *deadletter.Letter) *signedDigest {
	ext := l.Ext
	if l.Record != nil { // decoding rebuilds the extensions from the record alone
		record := deadletter.Letter{Record: *l.Record, Fields: map[string]string{deadletter.HeaderWhere: l.Source}}
		ext = record.Ext()
	}
	if abi.PseudoHeader(ext, abi.HeaderClaims) == nil {
		return nil
	}
	return &signedDigest{parsed.Digest(), parsed.Fields[deadletter.HeaderSignature]}
}

// verifyClaims clears Letter.unverified in the letters that the job has signed. Any ledger may have
// done so, because a redrive can fail in another task than the original message.
func verifyClaims(letters []Letter, ledgers map[functions.KeyGroup]deadletter.Ledger) {
	for i := range letters {
		l := &letters[i]
		for _, ledger := range ledgers {
			if l.unverified == nil || ledger.Signed(l.unverified.digest, l.unverified.signature) {
				l.unverified = nil
				break
			}
		}
		if l.unverified != nil {
			l.Cause = "(cannot be redriven: the letter " + unsignedClaims + ") " + l.Cause
		}
	}
}
