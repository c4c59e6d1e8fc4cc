package auth

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/certs"
)

const (
	// retryInterval protects the token endpoint from Kafka's much faster connection retries.
	retryInterval = time.Second
	// assumedLifetime applies if the endpoint does not send expires_in.
	assumedLifetime = time.Minute
)

var (
	// tokenSyntax keeps a token from adding fields to the SASL message.
	tokenSyntax = regexp.MustCompile(`^[!-~]+$`)
	// errorCodes matches the standard OAuth error codes. No other part of an error response is
	// shown, because a server may echo the credentials.
	errorCodes = regexp.MustCompile(`invalid_(request|client|grant|scope|token)|unauthorized_client|` +
		`unsupported_grant_type|insufficient_scope|access_denied`)
)

// tokenCache holds the access token that a client's connections share. It renews the token after
// half its lifetime, and if that fails, uses it up to 80% of its lifetime. The margin allows for
// clock skew: a rejected token restarts the job, whereas a missing one only delays it.
type tokenCache struct {
	now func() time.Time

	mu        sync.Mutex     // held during a request, so that concurrent logins share it
	owner     functions.SASL // the credentials of the last request
	token     string
	err       error // of the last request
	requested time.Time
	renewAt   time.Time
	expires   time.Time
}

func (c *tokenCache) login(ctx context.Context, s *functions.SASL) (sasl.Mechanism, error) {
	extensions, err := s.OAuthExtensions()
	if err != nil {
		return nil, refused(err)
	}
	token := s.Token
	if token == "" {
		if token, err = c.get(ctx, s); err != nil {
			return nil, err
		}
	}
	if !tokenSyntax.MatchString(token) {
		return nil, refused(errors.New("the OAuth token must be printable ASCII without spaces"))
	}
	return bearer{oauth.Auth{Token: token, Extensions: extensions}.AsMechanism(), c}, nil
}

func (c *tokenCache) get(ctx context.Context, s *functions.SASL) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.owner != *s {
		c.owner, c.renewAt, c.expires = *s, time.Time{}, time.Time{}
	}
	if !c.now().Before(c.renewAt) {
		token, lifetime, err := requestToken(ctx, s)
		c.err, c.requested = err, c.now()
		c.renewAt = c.requested.Add(max(lifetime/2, retryInterval))
		if err == nil {
			c.token, c.expires = token, c.requested.Add(lifetime-lifetime/5)
		}
	}
	if c.err != nil && !c.now().Before(c.expires) {
		return "", c.err
	}
	return c.token, nil
}

// discard brings the next renewal forward after a broker has rejected the token.
func (c *tokenCache) discard() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.renewAt, c.expires = c.requested.Add(retryInterval), time.Time{}
}

// requestToken performs the client credentials grant.
func requestToken(ctx context.Context, s *functions.SASL) (string, time.Duration, error) {
	trust, err := certs.Open(&functions.TLS{CA: s.TokenEndpointCA}, slog.New(slog.DiscardHandler))
	if err != nil {
		return "", 0, unavailableError("token endpoint: " + err.Error())
	}
	client := &http.Client{
		Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: trust.Client(), DisableKeepAlives: true},
		// A redirect could send the secret to a URL that was never checked.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	grant := clientcredentials.Config{
		ClientID: s.ClientID, ClientSecret: s.ClientSecret, TokenURL: s.TokenEndpoint, Scopes: strings.Fields(s.Scope),
	}
	if s.Audience != "" {
		grant.EndpointParams = url.Values{"audience": {s.Audience}}
	}
	token, err := grant.Token(context.WithValue(ctx, oauth2.HTTPClient, client))
	switch {
	case err != nil:
		return "", 0, endpointError(s.TokenEndpoint, err)
	case token.Expiry.IsZero():
		return token.AccessToken, assumedLifetime, nil
	}
	return token.AccessToken, time.Until(token.Expiry), nil
}

func endpointError(endpoint string, err error) error {
	endpoint, _, _ = strings.Cut(endpoint, "?")
	if response, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		status := response.Response.StatusCode
		text := strings.TrimSpace(fmt.Sprintf("token endpoint %s returned HTTP %d %s", endpoint, status, errorCodes.FindString(response.ErrorCode)))
		if status == http.StatusBadRequest || status == http.StatusUnauthorized || status == http.StatusForbidden {
			return refused(errors.New(text))
		}
		return unavailableError(text)
	}
	if request, ok := errors.AsType[*url.Error](err); ok {
		return unavailableError(fmt.Sprintf("cannot reach token endpoint %s: %v", endpoint, request.Err))
	}
	return unavailableError(fmt.Sprintf("token endpoint %s returned no access token", endpoint))
}

// bearer is franz-go's mechanism with its own session. A broker rejects a token with a challenge
// (RFC 7628), which franz-go reports as a protocol error rather than a failed login.
type bearer struct {
	sasl.Mechanism
	cache *tokenCache
}

func (b bearer) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	_, first, err := b.Mechanism.Authenticate(ctx, address)
	return b, first, err
}

func (b bearer) Challenge(response []byte) (done bool, reply []byte, err error) {
	if len(response) == 0 {
		return true, nil, nil
	}
	b.cache.discard()
	return false, nil, fmt.Errorf("OAuth token status %q: %w", errorCodes.Find(response), kerr.SaslAuthenticationFailed)
}
