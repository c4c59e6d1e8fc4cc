package enduser

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/router/internal/expr"
)

// maxTokenBytes bounds the verified tokens that a job keeps: about 16,000 of the usual size.
const maxTokenBytes = 16 << 20

// User is a verified end user.
type User struct {
	access.EndUser
	parsed expr.Claims
}

// users caches verified tokens, because a signature check costs more than an invocation.
type users struct {
	verifier *access.EndUserVerifier

	mu       sync.RWMutex
	byHeader map[string]*User
	bytes    int // of the keys of byHeader
}

func (u *users) authenticate(ctx context.Context, header []byte) (*User, error) {
	u.mu.RLock()
	user := u.byHeader[string(header)]
	u.mu.RUnlock()
	if user != nil && time.Now().Before(user.Recheck) {
		return user, nil
	}
	scheme, token, _ := bytes.Cut(header, []byte(" "))
	if !bytes.EqualFold(scheme, []byte("Bearer")) {
		return nil, errNoToken
	}
	verified, err := u.verifier.Verify(ctx, string(bytes.TrimSpace(token)))
	if err != nil {
		return nil, err
	}
	user = &User{EndUser: verified}
	if user.parsed, err = expr.ParseClaims([]byte(verified.Claims)); err != nil {
		return nil, fmt.Errorf("%w: the token has malformed claims", access.ErrUnauthenticated)
	}
	u.store(string(header), user)
	return user, nil
}

// store evicts random entries until it meets a current one and there is room.
func (u *users) store(header string, user *User) {
	now := time.Now()
	u.mu.Lock()
	defer u.mu.Unlock()
	for key, other := range u.byHeader {
		if u.bytes+len(header) <= maxTokenBytes && now.Before(other.Recheck) {
			break
		}
		delete(u.byHeader, key)
		u.bytes -= len(key)
	}
	if u.byHeader[header] == nil {
		u.bytes += len(header)
	}
	u.byHeader[header] = user
}
