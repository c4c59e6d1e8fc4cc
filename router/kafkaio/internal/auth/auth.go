// Package auth turns a cluster's SASL settings into a franz-go mechanism.
//
// Credentials are resolved for every login, so rotated secrets need no restart. Errors never
// contain them. An error that wraps router.ErrAuth means that the credentials are missing or were
// rejected; after any other error a retry may succeed.
package auth

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// providerTimeout bounds one attempt to get a token or AWS credentials.
const providerTimeout = 10 * time.Second

// CredentialsError reports that a login failed before any credentials were sent to the broker.
type CredentialsError struct{ Err error }

func (e *CredentialsError) Error() string { return e.Err.Error() }
func (e *CredentialsError) Unwrap() error { return e.Err }

// unavailableError is an outage of the identity provider. It holds only text, so that a network
// error of the provider is not mistaken for one of the broker.
type unavailableError string

func (e unavailableError) Error() string { return string(e) }

// Temporary makes franz-go retry the request instead of failing buffered records.
func (unavailableError) Temporary() bool { return true }

// Mechanism is a sasl.Mechanism. It is safe for concurrent use.
type Mechanism struct {
	spec    functions.SASL
	secrets func(ref string) (string, error)
	// login returns the mechanism for one login with resolved credentials.
	login func(context.Context, *functions.SASL) (sasl.Mechanism, error)
}

// New returns the mechanism for spec. If secrets is nil, credentials are used as written.
func New(spec *functions.SASL, secrets func(ref string) (string, error)) (*Mechanism, error) {
	if secrets == nil {
		secrets = func(ref string) (string, error) { return ref, nil }
	}
	m := &Mechanism{spec: *spec, secrets: secrets}
	switch spec.Mechanism {
	case "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512":
		m.login = passwordLogin
	case "OAUTHBEARER":
		m.login = (&tokenCache{now: time.Now}).login
	case "AWS_MSK_IAM":
		m.login = newIAM().login
	default:
		return nil, fmt.Errorf("SASL mechanism %q is not supported", spec.Mechanism)
	}
	return m, nil
}

// Name returns the name used in the SASL handshake.
func (m *Mechanism) Name() string { return m.spec.Mechanism }

// Authenticate starts a login to the broker at address. Its error is a *CredentialsError.
func (m *Mechanism) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	resolved, err := m.spec.Resolve(m.secrets)
	if err != nil {
		return nil, nil, &CredentialsError{refused(err)}
	}
	ctx, cancel := context.WithTimeout(ctx, providerTimeout)
	defer cancel()
	mechanism, err := m.login(ctx, resolved)
	if err != nil {
		if ctx.Err() == context.Canceled {
			err = ctx.Err() // the client is closing
		}
		return nil, nil, &CredentialsError{err}
	}
	session, first, err := mechanism.Authenticate(ctx, address)
	if err != nil {
		return nil, nil, &CredentialsError{refused(err)}
	}
	return session, first, nil
}

func refused(err error) error { return fmt.Errorf("%w: %w", router.ErrAuth, err) }

func passwordLogin(_ context.Context, s *functions.SASL) (sasl.Mechanism, error) {
	user := scram.Auth{User: s.Username, Pass: s.Password, IsToken: s.DelegationToken}
	switch s.Mechanism {
	case "SCRAM-SHA-256":
		return user.AsSha256Mechanism(), nil
	case "SCRAM-SHA-512":
		return user.AsSha512Mechanism(), nil
	}
	return plain.Auth{User: s.Username, Pass: s.Password}.AsMechanism(), nil
}
