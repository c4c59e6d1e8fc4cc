package enduser

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/internal/expr"
)

var errNoToken = fmt.Errorf("%w: sign in, and send the header Authorization: Bearer TOKEN", access.ErrUnauthenticated)

// Policy is the compiled policy of one job. It is safe for concurrent use.
type Policy struct {
	router.Policy
	digest string
	Dev    bool // in weir dev, errors may quote rules and failures
	rules  map[endpoint]*rule

	users     *users
	bySubject *limiter[string]
	byAddress *limiter[netip.Addr]
}

type endpoint struct{ function, handler string }

func (e endpoint) String() string { return strings.TrimSuffix(e.function+"#"+e.handler, "#") }

type rule struct {
	functions.AccessRule
	compiled func() (*expr.Rule, error)
}

// newPolicy keeps the signing keys and rate limits of last, which may be nil, if they still apply.
func newPolicy(config access.EndUserConfig, spec router.Policy, digest string, last *Policy) *Policy {
	p := &Policy{
		Policy: spec, digest: digest, Dev: config.Test != nil, rules: map[endpoint]*rule{},
		users:     &users{verifier: config.Verifier(spec.Namespace, spec.Job, spec.Auth), byHeader: map[string]*User{}},
		bySubject: newLimiter[string](spec.RateLimit.Requests, spec.RateLimit.Per),
		byAddress: newLimiter[netip.Addr](spec.RateLimit.Anonymous, spec.RateLimit.Per),
	}
	for name, r := range spec.Rules {
		function, handler, _ := strings.Cut(name, "#")
		p.rules[endpoint{function, handler}] = &rule{r, sync.OnceValues(func() (*expr.Rule, error) { return expr.CompileRule(r.Allow) })}
	}
	if last != nil && last.Namespace == spec.Namespace && last.Auth == spec.Auth {
		if p.users = last.users; last.RateLimit == spec.RateLimit {
			p.bySubject, p.byAddress = last.bySubject, last.byAddress
		}
	}
	return p
}

// Digest returns the value for router.Call.Policy. p may be nil.
func (p *Policy) Digest() string {
	if p == nil {
		return ""
	}
	return p.digest
}

// AllowsOrigin reports whether pages of an origin may call the job. p may be nil.
func (p *Policy) AllowsOrigin(origin string) bool {
	return p != nil && origin != "" && slices.ContainsFunc(p.CORS.Origins, func(allowed string) bool {
		scheme, domain, wildcard := strings.Cut(allowed, "*")
		return origin == allowed || wildcard && strings.HasPrefix(origin, scheme) && strings.HasSuffix(origin, domain)
	})
}

// Authenticate returns the user for an Authorization header. The user is nil if there is no header, or
// the job has no issuer.
func (p *Policy) Authenticate(ctx context.Context, header []byte) (*User, error) {
	if len(header) == 0 || p.Auth.Issuer == "" {
		return nil, nil
	}
	return p.users.authenticate(ctx, header)
}

// Authorize applies the rules to a call. user is nil for an anonymous one.
func (p *Policy) Authorize(user *User, call *router.Call, method string) error {
	if !p.Restricted() {
		return nil
	}
	at := endpoint{call.Type, call.Handler}
	workflow := slices.Contains(p.Workflows, call.Type)
	if workflow && p.rules[at] == nil {
		at.handler = functions.SharedRule(at.handler)
	}
	if err := p.apply(at, user, call.Key, method); err != nil {
		return err
	}
	// A request that starts a workflow and waits also reads its result, even that of an existing run.
	if result := (endpoint{call.Type, functions.WorkflowResult}); workflow && call.Handler == "" && !call.Async && p.rules[result] != nil {
		return p.apply(result, user, call.Key, method)
	}
	return nil
}

func (p *Policy) apply(at endpoint, user *User, key []byte, method string) error {
	r := p.rules[at]
	allowed, err := r.allows(user, key, method)
	switch {
	case allowed:
		return nil
	case user == nil && p.Auth.Issuer != "" && p.Dev:
		return fmt.Errorf("%w; for a test user, run weir token test, or weir invoke --user", errNoToken)
	case user == nil && p.Auth.Issuer != "":
		return errNoToken
	case r == nil:
		return fmt.Errorf("%w: %.512q is closed to end users, because http.rules has no rule for it", access.ErrForbidden, at)
	case p.Dev && err != nil:
		return fmt.Errorf("%w: the rule for %s, %q, failed: %.400s", access.ErrForbidden, at, r.Allow, err.Error())
	case p.Dev:
		return fmt.Errorf("%w: the rule for %s, %q, is false", access.ErrForbidden, at, r.Allow)
	}
	return fmt.Errorf("%w: the rule for %s does not allow this request", access.ErrForbidden, at)
}

// allows is false for a nil rule.
func (r *rule) allows(user *User, key []byte, method string) (bool, error) {
	var claims expr.Claims
	switch {
	case r == nil || user == nil && !r.Anonymous:
		return false, nil
	case r.Allow == "true":
		return true, nil
	case user != nil:
		claims = user.parsed
	}
	compiled, err := r.compiled()
	if err != nil {
		return false, err
	}
	return compiled.Allows(claims, string(key), method)
}

// Throttle counts a request against the rate limit of its user or, if user is nil, of its address. It
// returns 0, or how long the caller must wait.
func (p *Policy) Throttle(user *User, from netip.Addr) time.Duration {
	switch {
	case p.RateLimit.Requests == 0:
		return 0
	case user != nil:
		return p.bySubject.take(user.Subject)
	}
	return p.byAddress.take(subscriber(from))
}

// Identity returns who is charged for a request: its user or, if user is nil, its address.
func Identity(user *User, from netip.Addr) functions.User {
	var sum [sha256.Size]byte
	if user != nil {
		sum = sha256.Sum256([]byte("user " + user.Subject))
	} else {
		sum = sha256.Sum256([]byte("address " + subscriber(from).String()))
	}
	return functions.User(binary.LittleEndian.Uint64(sum[:]))
}

func subscriber(from netip.Addr) netip.Addr {
	if from = from.Unmap(); from.Is6() { // one subscriber has a whole /64
		from = netip.PrefixFrom(from, 64).Masked().Addr()
	}
	return from
}
