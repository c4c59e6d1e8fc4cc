package access

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"time"
)

const (
	minAdminTokenBytes = 16
	maxHeaderBytes     = 16 << 10
)

// Authenticator maps bearer tokens to principals. It is safe for concurrent use. It compares only
// hashes, so its timing reveals nothing about a secret, and its errors never contain a token.
type Authenticator struct {
	adminHash digest
	admin     Principal
	store     *Store
	oidc      *OIDC
}

// NewAuthenticator accepts the admin token, without surrounding white space, and the stored tokens.
// It also accepts the provider's JWTs, unless provider is nil. adminToken may be empty.
func NewAuthenticator(adminToken string, store *Store, provider *OIDC) (*Authenticator, error) {
	if adminToken == "" {
		return &Authenticator{store: store, oidc: provider}, nil // no token hashes to zero
	}
	adminToken = strings.TrimSpace(strings.TrimPrefix(adminToken, "\ufeff"))
	if len(adminToken) < minAdminTokenBytes || strings.ContainsFunc(adminToken, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return nil, fmt.Errorf("the admin token needs at least %d ASCII characters and no spaces; generate one with: openssl rand -hex 32", minAdminTokenBytes)
	}
	return &Authenticator{
		adminHash: sha256.Sum256([]byte(adminToken)),
		admin:     Principal{Name: "admin", Grants: []Grant{{Admin, AllNamespaces}}},
		store:     store,
		oidc:      provider,
	}, nil
}

// Authenticate returns the principal for the value of an Authorization header, or
// ErrUnauthenticated or ErrUnavailable. The caller must not modify the principal's grants.
func (a *Authenticator) Authenticate(ctx context.Context, header []byte) (Principal, error) {
	const scheme = "Bearer "
	if len(header) <= len(scheme) || len(header) > maxHeaderBytes || !bytes.EqualFold(header[:len(scheme)], []byte(scheme)) {
		return Principal{}, fmt.Errorf("%w: run weir login, set WEIR_TOKEN, or send the header Authorization: Bearer TOKEN", ErrUnauthenticated)
	}
	token := bytes.TrimSpace(header[len(scheme):])
	hash := sha256.Sum256(token)
	if hash == a.adminHash {
		return a.admin, nil
	}
	if a.oidc != nil && bytes.Count(token, []byte(".")) == 2 {
		return a.oidc.verify(ctx, hash, token)
	}
	if a.store.stale.Load() {
		return Principal{}, fmt.Errorf("%w: this process cannot read revocations from the checkpoint storage; try again", ErrUnavailable)
	}
	entry, ok := a.store.current.Load().tokens[hash]
	if !ok && bytes.HasPrefix(token, []byte(tokenPrefix)) {
		if a.store.onMiss.refresh(ctx) != nil { // Store.Run logs storage failures
			return Principal{}, fmt.Errorf("%w: this process cannot read new tokens from the checkpoint storage; try again", ErrUnavailable)
		}
		entry, ok = a.store.current.Load().tokens[hash]
	}
	if !ok {
		return Principal{}, fmt.Errorf("%w: the token is unknown or revoked; ask an admin for a new one", ErrUnauthenticated)
	}
	if !entry.Expires.IsZero() && !time.Now().Before(entry.Expires) {
		return Principal{}, fmt.Errorf("%w: the token has expired; ask an admin for a new one", ErrUnauthenticated)
	}
	return entry.principal, nil
}
