package kconn

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/certs"
	"github.com/weir-run/weir/router/kafkaio/internal/auth"
)

// dialTimeout bounds the dial and handshake, which take milliseconds unless packets are dropped.
const dialTimeout = 10 * time.Second

// Misfit classifies a mismatch between a broker and the settings used to connect to it.
type Misfit uint8

// The kinds of mismatch.
const (
	Untrusted     Misfit = iota + 1 // no trusted CA signed the broker's certificate
	WrongName                       // the broker's certificate is for another host name
	NotValid                        // the broker's certificate has expired or is otherwise invalid
	NoTLS                           // the listener does not use TLS
	Silent                          // the broker accepts the connection, but the handshake times out
	ClientRefused                   // the client certificate is missing or was rejected
	WantsTLS                        // the listener requires TLS
	WantsSASL                       // the listener requires SASL
	WrongPassword                   // the broker rejected the password, token or signature
	NoMechanism                     // the listener does not offer the SASL mechanism
	NoCredentials                   // a secret, OAuth token or AWS identity could not be obtained
)

// String returns a phrase that follows the broker's address.
func (m Misfit) String() string {
	switch m {
	case Untrusted:
		return "has an untrusted certificate"
	case WrongName:
		return "has a certificate for another host name"
	case NotValid:
		return "has an invalid certificate"
	case NoTLS:
		return "does not use TLS on this port"
	case Silent:
		return "did not respond to the TLS handshake (it is frozen or does not use TLS)"
	case ClientRefused:
		return "requires a client certificate that it trusts"
	case WantsTLS:
		return "closed the connection (it requires TLS or is not a Kafka broker)"
	case WantsSASL:
		return "closed the connection (it requires SASL)"
	case WrongPassword:
		return "rejected the credentials"
	case NoMechanism:
		return "does not offer this SASL mechanism on this port"
	case NoCredentials:
		return "requires credentials, which could not be obtained"
	}
	panic(fmt.Sprintf("kafkaio: unknown misfit %d", m))
}

// ConnectionError reports that a reachable broker does not match the cluster's settings. It clears
// when either side is fixed, because certificates are reloaded for every connection.
type ConnectionError struct {
	Broker string // host:port
	Misfit Misfit
	Err    error // the cause; never contains credentials
}

func (e *ConnectionError) Error() string {
	return fmt.Sprintf("broker %s %s: %v", e.Broker, e.Misfit, e.Err)
}

// Unwrap returns the cause, which is router.ErrAuth for rejected credentials.
func (e *ConnectionError) Unwrap() error { return e.Err }

// Misconfigured reports whether err shows that a cluster refuses the settings or the request. A
// connection that closes or hangs does not count, because a stopping or frozen broker causes that too.
func Misconfigured(err error) bool {
	if m, ok := errors.AsType[*ConnectionError](err); ok {
		return m.Misfit != NoTLS && m.Misfit != WantsTLS && m.Misfit != Silent
	}
	return !Retriable(err)
}

type keys struct{ *certs.Files }

// openKeys loads and validates the certificates.
func openKeys(spec *functions.TLS, secrets Secrets, log *slog.Logger) (keys, error) {
	files, err := certs.OpenWithSecrets(spec, secrets, log)
	return keys{files}, err
}

func (k keys) dial(asked context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(asked, dialTimeout)
	defer cancel()
	plain, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	conf := k.Client()
	if conf.ServerName == "" {
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("name of broker %s: %w", address, err), plain.Close())
		}
		conf = conf.Clone()
		conf.ServerName = host
	}
	conn := tls.Client(plain, conf)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = plain.Close() // nothing was sent on it
		if asked.Err() != nil {
			return nil, err
		}
		return nil, &ConnectionError{Broker: address, Misfit: handshakeMisfit(err), Err: err}
	}
	return conn, nil
}

func handshakeMisfit(err error) Misfit {
	var authority x509.UnknownAuthorityError
	var name x509.HostnameError
	var other *tls.CertificateVerificationError
	switch {
	case timedOut(err):
		return Silent
	case errors.As(err, &authority):
		return Untrusted
	case errors.As(err, &name):
		return WrongName
	case errors.As(err, &other):
		return NotValid
	case isAlert(err):
		return ClientRefused
	}
	return NoTLS
}

// isAlert reports whether the peer sent a TLS alert.
func isAlert(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error"
}

// timedOut reports whether err is a timeout, which implies nothing about the settings.
func timedOut(err error) bool {
	var slow net.Error
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, &slow) && slow.Timeout()
}

// misfit classifies a connection failure. It returns nil if the broker was unreachable or did not
// respond. conn is nil if the dial failed.
func misfit(address string, conn net.Conn, err error) *ConnectionError {
	var known *ConnectionError
	if errors.As(err, &known) {
		return known
	}
	if failed, ok := errors.AsType[*auth.CredentialsError](err); ok {
		return &ConnectionError{address, NoCredentials, failed}
	}
	if wrapper, ok := conn.(interface{ Unwrap() net.Conn }); ok {
		conn = wrapper.Unwrap()
	}
	_, encrypted := conn.(*tls.Conn)
	switch {
	case errors.Is(err, kerr.UnsupportedSaslMechanism), errors.Is(err, kerr.IllegalSaslState):
		return &ConnectionError{address, NoMechanism, AuthError(err)}
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return &ConnectionError{address, WrongPassword, AuthError(err)}
	case conn == nil, IsAuth(err), timedOut(err):
		return nil
	case !encrypted && errors.Is(err, syscall.ECONNRESET): // killed; a TLS listener would read and then close
		return nil
	case isAlert(err):
		return &ConnectionError{address, ClientRefused, err}
	case !encrypted:
		return &ConnectionError{address, WantsTLS, err}
	}
	return nil
}
