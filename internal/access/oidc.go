package access

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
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

// matches also follows a dotted path into nested claims, as in Keycloak's realm_access.roles.
func (r ClaimRule) matches(claims map[string]any) bool {
	if r.Claim == "email" && claims["email_verified"] != true {
		return false // many providers let users enter any address
	}
	value, ok := claims[r.Claim]
	if !ok {
		value = claims
		for name := range strings.SplitSeq(r.Claim, ".") {
			object, _ := value.(map[string]any)
			value = object[name]
		}
	}
	list, _ := value.([]any)
	return value == r.Value || slices.Contains(list, any(r.Value))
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
	if len(c.Rules) == 0 {
		return errors.New("the rules are missing; add one with a claim, value, role and namespace")
	}
	for i, rule := range c.Rules {
		if rule.Claim == "" || rule.Value == "" {
			return fmt.Errorf("rule %d needs a claim and a value", i+1)
		}
		if err := rule.validate(); err != nil {
			return fmt.Errorf("rule %d: %s", i+1, Problem(err).Detail)
		}
	}
	return nil
}

// OIDC verifies the JWTs of one provider.
type OIDC struct {
	config OIDCConfig
	client *http.Client
	log    *slog.Logger

	discovering sync.Mutex
	verifier    *oidc.IDTokenVerifier // nil until discovery succeeds

	mu    sync.RWMutex
	cache map[digest]verifiedJWT
}

type verifiedJWT struct {
	principal Principal
	until     time.Time
}

// NewOIDC returns a verifier that contacts the provider on first use, so that the provider's outage
// does not keep jobs from starting.
func NewOIDC(config OIDCConfig, log *slog.Logger) *OIDC {
	client := &http.Client{Timeout: providerTimeout, Transport: &throttled{log: log}}
	return &OIDC{config: config, client: client, log: log, cache: map[digest]verifiedJWT{}}
}

func (o *OIDC) discover(ctx context.Context) (*oidc.IDTokenVerifier, error) {
	o.discovering.Lock()
	defer o.discovering.Unlock()
	if o.verifier != nil {
		return o.verifier, nil
	}
	provider, err := oidc.NewProvider(oidc.ClientContext(context.WithoutCancel(ctx), o.client), o.config.Issuer)
	if err != nil {
		if !errors.Is(err, errThrottled) {
			o.log.Warn("OIDC discovery failed", "issuer", o.config.Issuer, "err", err)
		}
		return nil, fmt.Errorf("%w: OIDC discovery failed; see the server's log", ErrUnavailable)
	}
	o.verifier = provider.Verifier(&oidc.Config{ClientID: o.config.Audience})
	return o.verifier, nil
}

func (o *OIDC) verify(ctx context.Context, hash digest, raw []byte) (Principal, error) {
	o.mu.RLock()
	cached := o.cache[hash]
	o.mu.RUnlock()
	if time.Now().Before(cached.until) {
		return cached.principal, nil
	}
	verifier, err := o.discover(ctx)
	if err != nil {
		return Principal{}, err
	}
	var claims map[string]any
	token, err := verifier.Verify(ctx, string(raw))
	// The library's error is omitted because it can quote parts of the token.
	if err != nil || token.Subject == "" || token.Claims(&claims) != nil {
		return Principal{}, fmt.Errorf("%w: cannot verify the JWT; check its expiry, issuer, audience and subject", ErrUnauthenticated)
	}
	p := Principal{Name: "oidc:" + token.Subject, Grants: []Grant{}}
	for _, rule := range o.config.Rules {
		if rule.matches(claims) {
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
