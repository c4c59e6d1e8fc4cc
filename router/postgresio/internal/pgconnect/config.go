package pgconnect

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/certs"
	"github.com/weir-run/weir/router/connector"
)

// neutralConfig overrides everything that pgx would take from PG* variables or the home directory.
// Those belong to the server's operator, not to the job. pgx never sees the job's URL.
const neutralConfig = `host=unset port=1 user=unset password=unset dbname=unset passfile='' connect_timeout=0
	sslmode=disable sslrootcert='' sslcert='' sslkey='' sslpassword='' sslcertmode=allow sslnegotiation=postgres
	target_session_attrs=any min_protocol_version=3.0 max_protocol_version=3.0 channel_binding=prefer
	require_auth='' krbspn='' krbsrvname=''`

// Config returns the configuration for valid settings. Call it for each connection, so that it
// has the current secrets.
func Config(env connector.Env, s *functions.ConnectorSettings) (*pgconn.Config, error) {
	c, err := pgconn.ParseConfig(neutralConfig)
	if err != nil { // its text describes the operator's files
		return nil, errors.New("PGSERVICE in the environment of the Weir server is invalid; unset it")
	}
	u, hosts := s.URL("url")
	query := u.Query()
	c.User, c.Database, c.Password = u.User.Username(), Database(s), ""
	c.ConnectTimeout = time.Duration(number(cmp.Or(query.Get("connect_timeout"), defaultConnectTimeout))) * time.Second
	c.ChannelBinding = cmp.Or(query.Get("channel_binding"), "prefer")
	c.RuntimeParams = map[string]string{"client_encoding": "UTF8", "application_name": cmp.Or(query.Get("application_name"), "weir")}
	if len(hosts) > 1 || cmp.Or(query.Get("target_session_attrs"), "any") != "any" {
		c.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsPrimary
		if query.Get("target_session_attrs") != "primary" {
			c.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
		}
	}
	if reference := s.Text("password"); reference != "" {
		if c.Password, err = env.Secret(reference); err != nil {
			return nil, fmt.Errorf("password: %w", err)
		}
	}
	var tries []*pgconn.FallbackConfig
	for _, address := range hosts {
		host, port := split(address)
		transports, err := transportsTo(host, query.Get("sslmode"), env, s)
		if err != nil {
			return nil, fmt.Errorf("tls: %w", err)
		}
		for _, transport := range transports {
			tries = append(tries, &pgconn.FallbackConfig{Host: host, Port: port, TLSConfig: transport})
		}
	}
	c.Host, c.Port, c.TLSConfig, c.Fallbacks = tries[0].Host, tries[0].Port, tries[0].TLSConfig, tries[1:]
	return c, nil
}

// transportsTo returns what to try for one of libpq's modes, in order. nil means no TLS.
func transportsTo(host, mode string, env connector.Env, s *functions.ConnectorSettings) ([]*tls.Config, error) {
	if mode == "disable" {
		return []*tls.Config{nil}, nil
	}
	files, err := certs.OpenWithSecrets(cmp.Or(s.TLS, &functions.TLS{}), env.Secret, env.Log)
	if err != nil {
		return nil, err
	}
	c := files.Client().Clone()
	c.ServerName = cmp.Or(c.ServerName, host)
	switch {
	case mode == "verify-ca":
		c.InsecureSkipVerify, c.VerifyConnection = true, verifyChain(c.RootCAs)
	case mode == "verify-full" || s.TLS != nil:
	case mode == "require":
		c.InsecureSkipVerify = true
	default:
		c.InsecureSkipVerify = true
		return []*tls.Config{c, nil}, nil
	}
	return []*tls.Config{c}, nil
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
