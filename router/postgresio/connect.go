package postgresio

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/certs"
	"github.com/weir-run/weir/router/connector"
)

// neutralConfig overrides everything that pgx would take from PG* variables or the home directory.
// Those belong to the server's operator, not to the job. pgx never sees the job's URL.
const neutralConfig = `host=unset port=1 user=unset password=unset dbname=unset passfile='' connect_timeout=10
	sslmode=disable sslrootcert='' sslcert='' sslkey='' sslpassword='' sslcertmode=allow sslnegotiation=postgres
	target_session_attrs=any min_protocol_version=3.0 max_protocol_version=3.0 channel_binding=prefer
	require_auth='' krbspn='' krbsrvname=''`

func connect(ctx context.Context, env connector.Env, s *functions.ConnectorSettings) (session, error) {
	config, err := configure(env, s)
	if err != nil {
		return session{}, err
	}
	conn, err := pgconn.ConnectConfig(ctx, config)
	if refused, ok := errors.AsType[*pgconn.PgError](err); ok {
		err = fmt.Errorf("connect as %s: %w", config.User, refused) // without the attempts that preceded it
	}
	return session{conn}, err
}

// portOf returns 0 if the port is invalid.
func portOf(u *url.URL) uint16 {
	port, err := strconv.ParseUint(cmp.Or(u.Port(), defaultPort), 10, 16)
	if err != nil {
		return 0
	}
	return uint16(port)
}

func configure(env connector.Env, s *functions.ConnectorSettings) (*pgconn.Config, error) {
	c, err := pgconn.ParseConfig(neutralConfig)
	if err != nil { // its text describes the operator's files
		return nil, errors.New("PGSERVICE in the environment of the Weir server is invalid; unset it")
	}
	u := urlOf(s)
	query := u.Query()
	c.Host, c.Port, c.User, c.Database, c.Password = u.Hostname(), portOf(u), u.User.Username(), databaseOf(u), ""
	c.ChannelBinding = cmp.Or(query.Get("channel_binding"), "prefer")
	c.RuntimeParams = map[string]string{"client_encoding": "UTF8", "application_name": cmp.Or(query.Get("application_name"), "weir")}
	c.MaxProtocolMessageBodyLen = 3 * maxRecordBytes // a stored refusal is read in hexadecimal
	if reference := s.Text("password"); reference != "" {
		if c.Password, err = env.Secret(reference); err != nil {
			return nil, fmt.Errorf("password: %w", err)
		}
	}
	mode := query.Get("sslmode")
	if mode == "disable" {
		return c, nil
	}
	files, err := certs.OpenWithSecrets(cmp.Or(s.TLS, &functions.TLS{}), env.Secret, env.Log)
	if err != nil {
		return nil, fmt.Errorf("tls: %w", err)
	}
	c.TLSConfig = files.Client().Clone()
	c.TLSConfig.ServerName = cmp.Or(c.TLSConfig.ServerName, c.Host)
	switch { // the modes are libpq's
	case mode == "verify-ca":
		c.TLSConfig.InsecureSkipVerify, c.TLSConfig.VerifyConnection = true, verifyChain(c.TLSConfig.RootCAs)
	case mode == "verify-full" || s.TLS != nil:
	case mode == "require":
		c.TLSConfig.InsecureSkipVerify = true
	default:
		c.TLSConfig.InsecureSkipVerify, c.Fallbacks = true, []*pgconn.FallbackConfig{{Host: c.Host, Port: c.Port}}
	}
	return c, nil
}

// verifyChain verifies a server's certificate, but not its name.
func verifyChain(roots *x509.CertPool) func(tls.ConnectionState) error {
	return func(state tls.ConnectionState) error {
		options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
		for _, cert := range state.PeerCertificates[1:] {
			options.Intermediates.AddCert(cert)
		}
		_, err := state.PeerCertificates[0].Verify(options)
		return err
	}
}
