package access

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
)

const (
	// A verified JWT is cached, because a signature check costs more than an invocation.
	maxCachedJWTs = 4096
	jwtCacheTime  = time.Minute
)

// OIDCConfig names an OpenID Connect provider, and maps its claims to roles.
type OIDCConfig struct {
	Issuer   string      `json:"issuer"`
	Audience string      `json:"audience"`
	Rules    []ClaimRule `json:"rules"`
	// CA and TokenFile are optional paths: the provider's CA, and a bearer token for its documents.
	CA        string `json:"ca,omitempty"`
	TokenFile string `json:"tokenFile,omitempty"`

	checkURL    func(*url.URL) error // if set, approves each request to the provider
	keysURL     string               // if set, replaces discovery
	anyAudience bool                 // the caller checks the audience
	algorithms  []string             // accepted in addition to those that the provider lists
}

func (c OIDCConfig) validate() error {
	issuer, err := url.Parse(c.Issuer)
	if err != nil {
		return err
	}
	if !confidential(issuer) {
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
	log    *slog.Logger
	keys   *keyCache

	loggedAt atomic.Int64 // Unix time of the last logged refusal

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
	return &OIDC{config: config, log: log, keys: newKeyCache(config, log), cache: map[digest]verifiedJWT{}}
}

func (o *OIDC) verify(ctx context.Context, hash digest, raw []byte) (Principal, error) {
	o.mu.RLock()
	cached := o.cache[hash]
	o.mu.RUnlock()
	if time.Now().Before(cached.until) {
		return cached.principal, nil
	}
	token, keysUntil, err := o.keys.verify(ctx, string(raw))
	if errors.Is(err, ErrUnavailable) {
		return Principal{}, err
	}
	if err != nil {
		return Principal{}, o.refuse(failedCheck(err))
	}
	p, err := o.principal(token)
	if err != nil {
		return Principal{}, err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.cache) >= maxCachedJWTs {
		clear(o.cache)
	}
	o.cache[hash] = verifiedJWT{p, time.Now().Add(min(jwtCacheTime, time.Until(token.Expiry), time.Until(keysUntil)))}
	return p, nil
}

func (o *OIDC) principal(token *oidc.IDToken) (Principal, error) {
	var payload json.RawMessage
	if token.Subject == "" || token.Claims(&payload) != nil {
		return Principal{}, o.refuse("has no subject")
	}
	var claims map[string]any
	decoder := json.NewDecoder(bytes.NewReader(payload))
	decoder.UseNumber() // IDs keep every digit
	if decoder.Decode(&claims) != nil {
		return Principal{}, o.refuse("has malformed claims")
	}
	p := Principal{Name: "oidc:" + token.Subject, Grants: []Grant{}}
	for _, rule := range o.config.Rules {
		if rule.matches(claims) {
			p.Grants = append(p.Grants, rule.Grant)
		}
	}
	if len(p.Grants) == 0 {
		o.log.Warn("no OIDC rule matches a valid JWT", "principal", p.Name, "claims", slices.Sorted(maps.Keys(claims)))
	}
	return p, nil
}

// refuse returns the error for an invalid JWT, and logs at most one such error per second.
func (o *OIDC) refuse(reason string) error {
	if now := time.Now().Unix(); o.loggedAt.Swap(now) != now {
		o.log.Warn("refused a JWT", "reason", reason, "want_issuer", o.config.Issuer, "want_audience", o.config.Audience)
	}
	return fmt.Errorf("%w: the JWT %s", ErrUnauthenticated, reason)
}

const badSignature = "is not signed by a current key of the server's OIDC provider; get a new one"

// failedCheck rewords an error of the library, which has no types for most of them and can quote
// parts of the token.
func failedCheck(err error) string {
	for prefix, reason := range map[string]string{
		"failed to verify signature": badSignature,
		"oidc: id token issued by":   "has the wrong issuer; compare its iss claim with --oidc-config",
		"oidc: expected audience":    "has the wrong audience; compare its aud claim with --oidc-config",
		"oidc: token is expired":     "has expired; get a new one",
		"oidc: current time":         "is not valid yet; check its nbf claim and the server's clock",
	} {
		if strings.HasPrefix(err.Error(), prefix) {
			return reason
		}
	}
	return "is malformed, or uses an algorithm that the provider does not list"
}
