package access

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
)

const (
	// providerInterval and providerTimeout limit the requests that JWTs with unknown keys cause.
	providerInterval = time.Second
	providerTimeout  = 10 * time.Second
	// maxKeyAge bounds how long a withdrawn key is accepted.
	maxKeyAge = 5 * time.Minute
	// maxOutageKeyAge replaces that bound while the provider is unavailable. Known keys are then
	// refreshed every outageInterval.
	maxOutageKeyAge = time.Hour
	outageInterval  = 30 * time.Second
	maxKeySetBytes  = 1 << 20
)

// keyCache holds a provider's signing keys. The library's own cache keeps a withdrawn key until it
// sees an unknown one, and reports an outage as an invalid token.
type keyCache struct {
	config    OIDCConfig
	log       *slog.Logger
	now       func() time.Time
	current   atomic.Pointer[keySet]
	refresher *refresher

	// provider is the result of discovery. Only reload uses it.
	provider struct {
		KeysURL    string   `json:"jwks_uri"`
		Algorithms []string `json:"id_token_signing_alg_values_supported"`
	}
}

// keySet is immutable. The zero value has expired.
type keySet struct {
	verifier           *oidc.IDTokenVerifier
	refreshAt, expires time.Time
	empty              bool
}

func newKeyCache(config OIDCConfig, log *slog.Logger) *keyCache {
	c := &keyCache{config: config, log: log, now: time.Now}
	c.refresher = newRefresher(providerInterval, providerTimeout, c.reload)
	c.current.Store(&keySet{})
	return c
}

// verify checks a JWT, and returns until when the result may be cached. The error is ErrUnavailable
// or the library's.
func (c *keyCache) verify(ctx context.Context, raw string) (*oidc.IDToken, time.Time, error) {
	if keys := c.current.Load(); c.now().Before(keys.refreshAt) || c.beingRefreshed(keys) {
		if token, err := keys.verifier.Verify(ctx, raw); err == nil || failedCheck(err) != badSignature {
			return token, keys.refreshAt, err
		}
	}
	fresh := c.refresher.refresh(ctx) == nil
	if keys := c.current.Load(); c.now().Before(keys.expires) {
		if token, err := keys.verifier.Verify(ctx, raw); fresh || err == nil || failedCheck(err) != badSignature {
			return token, keys.refreshAt, err
		}
	}
	return nil, time.Time{}, fmt.Errorf("%w: cannot fetch the OIDC provider's keys; try again, and see the server's log", ErrUnavailable)
}

// beingRefreshed reports whether keys have just become due, and another request is fetching new ones.
// A provider that hangs then delays only that request.
func (c *keyCache) beingRefreshed(keys *keySet) bool {
	return c.refresher.waiters.Load() > 0 && c.now().Before(keys.refreshAt.Add(providerTimeout))
}

func (c *keyCache) reload(ctx context.Context) error {
	keys, err := c.fetch(ctx)
	if err != nil {
		c.log.Warn("cannot fetch the OIDC provider's keys", "issuer", c.config.Issuer, "err", err)
		c.provider.KeysURL = "" // it may have moved
		keys = *c.current.Load()
		if retry := c.now().Add(outageInterval); retry.Before(keys.expires) {
			keys.refreshAt = retry
		}
	}
	c.current.Store(&keys)
	return err
}

func (c *keyCache) fetch(ctx context.Context) (keySet, error) {
	client, err := c.config.client()
	if err != nil {
		return keySet{}, err
	}
	if c.config.keysURL != "" {
		c.provider.KeysURL = c.config.keysURL
	} else if c.provider.KeysURL == "" {
		provider, err := oidc.NewProvider(oidc.ClientContext(ctx, client), c.config.Issuer)
		if err == nil {
			c.provider.Algorithms = nil
			err = provider.Claims(&c.provider)
		}
		if err != nil {
			return keySet{}, fmt.Errorf("discovery: %.1000w", err)
		}
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.provider.KeysURL, nil)
	if err != nil {
		return keySet{}, err
	}
	request.Header.Set("Cache-Control", "no-cache")
	response, err := client.Do(request)
	if err != nil {
		return keySet{}, err
	}
	defer response.Body.Close() // read-only
	keys, err := readKeys(response)
	if err != nil {
		return keySet{}, fmt.Errorf("%s: %w", request.URL.Redacted(), err)
	}
	checks := &oidc.Config{
		ClientID: c.config.Audience, SkipClientIDCheck: c.config.anyAudience, SupportedSigningAlgs: slices.Concat(c.provider.Algorithms, c.config.algorithms),
	}
	return keySet{
		verifier: oidc.NewVerifier(c.config.Issuer, keys, checks), empty: len(keys.PublicKeys) == 0,
		refreshAt: c.now().Add(keyAge(response.Header)), expires: c.now().Add(maxOutageKeyAge),
	}, nil
}

// readKeys skips keys of unknown types, as RFC 7517 recommends.
func readKeys(response *http.Response) (*oidc.StaticKeySet, error) {
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("status %d", response.StatusCode)
	}
	var document struct{ Keys []json.RawMessage }
	if err := json.NewDecoder(io.LimitReader(response.Body, maxKeySetBytes)).Decode(&document); err != nil {
		return nil, err
	}
	if document.Keys == nil {
		return nil, errors.New("the response is not a key set")
	}
	keys := &oidc.StaticKeySet{}
	for _, raw := range document.Keys {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(raw) == nil && key.IsPublic() && key.Use != "enc" {
			keys.PublicKeys = append(keys.PublicKeys, key.Key)
		}
	}
	return keys, nil
}

// keyAge returns how long a key set may be used without a refresh.
func keyAge(header http.Header) time.Duration {
	for directive := range strings.SplitSeq(strings.ToLower(header.Get("Cache-Control")), ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(directive), "=")
		if seconds, err := strconv.ParseUint(value, 10, 32); name == "max-age" && err == nil {
			return min(max(time.Duration(seconds)*time.Second, providerInterval), maxKeyAge)
		}
	}
	return maxKeyAge
}
