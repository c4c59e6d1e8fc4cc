package access

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
)

const (
	providerTimeout = 10 * time.Second
	// A verified JWT is cached, because a signature check costs more than an invocation.
	maxCachedJWTs = 4096
	jwtCacheTime  = time.Minute
)

// ClaimRule gives a grant to JWTs whose claim equals Value, or is a list that contains it.
type ClaimRule struct {
	Claim string `json:"claim"`
	Value string `json:"value"`
	Grant
}

// OIDCConfig names an OpenID Connect provider, and maps its claims to roles.
type OIDCConfig struct {
	Issuer   string      `json:"issuer"`
	Audience string      `json:"audience"`
	Rules    []ClaimRule `json:"rules"`
}

func (c OIDCConfig) validate() error {
	issuer, err := url.Parse(c.Issuer)
	if err != nil {
		return err
	}
	ip, err := netip.ParseAddr(issuer.Hostname())
	if loopback := issuer.Hostname() == "localhost" || err == nil && ip.IsLoopback(); issuer.Scheme != "https" && !loopback {
		return errors.New("the issuer must be an https URL, unless it is on loopback")
	}
	if c.Audience == "" {
		return errors.New("the audience is missing; set it to the aud claim of the provider's tokens")
	}
	for i, rule := range c.Rules {
		if rule.Claim == "" || rule.Value == "" {
			return fmt.Errorf("rule %d needs a claim and a value", i+1)
		}
		if err := rule.validate(); err != nil {
			return fmt.Errorf("rule %d: %w", i+1, err)
		}
	}
	return nil
}

// OIDC verifies the JWTs of one provider.
type OIDC struct {
	verifier *oidc.IDTokenVerifier
	rules    []ClaimRule

	mu    sync.RWMutex
	cache map[digest]verifiedJWT
}

type verifiedJWT struct {
	principal Principal
	until     time.Time
}

// DiscoverOIDC fetches the provider's discovery document.
func DiscoverOIDC(ctx context.Context, cfg OIDCConfig) (*OIDC, error) {
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("configure OIDC: %w", err)
	}
	provider, err := oidc.NewProvider(oidc.ClientContext(ctx, &http.Client{Timeout: providerTimeout}), cfg.Issuer)
	if err != nil {
		return nil, fmt.Errorf("discover OIDC provider %s: %w", cfg.Issuer, err)
	}
	return &OIDC{verifier: provider.Verifier(&oidc.Config{ClientID: cfg.Audience}), rules: cfg.Rules, cache: map[digest]verifiedJWT{}}, nil
}

func (o *OIDC) verify(ctx context.Context, hash digest, raw []byte) (Principal, error) {
	o.mu.RLock()
	cached := o.cache[hash]
	o.mu.RUnlock()
	if time.Now().Before(cached.until) {
		return cached.principal, nil
	}
	var claims map[string]any
	token, err := o.verifier.Verify(ctx, string(raw))
	// The library's error is omitted because it can quote parts of the token.
	if err != nil || token.Subject == "" || token.Claims(&claims) != nil {
		return Principal{}, fmt.Errorf("%w: cannot verify the JWT; check its expiry, issuer, audience and subject", ErrUnauthenticated)
	}
	p := Principal{Name: "oidc:" + token.Subject}
	for _, rule := range o.rules {
		list, _ := claims[rule.Claim].([]any)
		if claims[rule.Claim] == rule.Value || slices.Contains(list, any(rule.Value)) {
			p.Grants = append(p.Grants, rule.Grant)
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.cache) >= maxCachedJWTs {
		clear(o.cache)
	}
	o.cache[hash] = verifiedJWT{p, time.Now().Add(min(jwtCacheTime, time.Until(token.Expiry)))}
	return p, nil
}
