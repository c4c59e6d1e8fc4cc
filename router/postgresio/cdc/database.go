package cdc

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/postgresio/internal/pgconnect"
)

const (
	// queryTimeout limits catalog queries, and so detects a frozen server.
	queryTimeout = 20 * time.Second
	// readPause lets the server's small writes accumulate. Without it, the ingress would wake for
	// nearly every change; see the benchmark peers -postgres-ingress.
	readPause = 2 * time.Millisecond
)

// sessionSettings give values one text form in scans and in the stream, whatever the role's defaults.
var sessionSettings = map[string]string{
	"DateStyle": "ISO", "TimeZone": "UTC", "IntervalStyle": "iso_8601", "bytea_output": "hex", "extra_float_digits": "3",
	"statement_timeout": "0", "lock_timeout": "0", "jit": "off",
	"row_security":                        "off", // a policy causes an error instead of hiding rows
	"idle_in_transaction_session_timeout": "0",
	"wal_sender_timeout":                  "20s", // frees the slot after its reader's host has failed
	"tcp_keepalives_idle":                 "20",  // likewise for a snapshot and its locks
	"tcp_keepalives_interval":             "5",
}

// source is the database of one ingress.
type source struct {
	env      connector.Env
	settings *functions.ConnectorSettings
}

type protocol int

const (
	sqlProtocol protocol = iota
	replicationProtocol
)

func (s source) connect(ctx context.Context, p protocol) (conn, error) {
	config, err := pgconnect.Config(s.env, s.settings)
	if err != nil {
		return conn{}, err
	}
	maps.Copy(config.RuntimeParams, sessionSettings)
	if p == replicationProtocol {
		config.RuntimeParams["replication"] = "database"
		dial := config.DialFunc
		config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &pacedConn{Conn: c}, nil
		}
	}
	c, err := pgconnect.Dial(ctx, config)
	if err != nil {
		return conn{}, dialError{err}
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	// A server refuses a login with a setting that its version lacks.
	err = c.Exec(ctx, `SELECT set_config(name, '0', false) FROM unnest('{idle_session_timeout,transaction_timeout}'::text[]) name
		WHERE current_setting(name, true) <> '0'`).Close()
	if err != nil {
		conn{c}.close()
	}
	return conn{c}, err
}

// dialError puts the failures of all hosts on one line.
type dialError struct{ cause error }

func (e dialError) Error() string { return strings.Join(strings.Fields(e.cause.Error()), " ") }
func (e dialError) Unwrap() error { return e.cause }

// pacedConn waits for readPause after a read that has emptied the socket.
type pacedConn struct {
	net.Conn
	notBefore time.Time
}

func (c *pacedConn) Read(p []byte) (int, error) {
	time.Sleep(time.Until(c.notBefore))
	n, err := c.Conn.Read(p)
	if n > 0 && n < len(p) {
		c.notBefore = time.Now().Add(readPause)
	}
	return n, err
}

type conn struct{ *pgconn.PgConn }

func (c conn) close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = c.Close(ctx) // the socket is closed in any case
}

// exec runs a statement that may wait for other transactions.
func (c conn) exec(ctx context.Context, sql string, args ...string) error {
	return c.start(ctx, sql, args...).Read().Err
}

func (c conn) start(ctx context.Context, sql string, args ...string) *pgconn.ResultReader {
	values := make([][]byte, len(args))
	for i, arg := range args {
		values[i] = []byte(arg)
	}
	return c.ExecParams(ctx, sql, values, nil, nil, nil)
}

// get decodes the JSON that a query selects. Without a value, into is unchanged.
func (c conn) get(ctx context.Context, into any, sql string, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	result := c.start(ctx, sql, args...).Read()
	if result.Err != nil || len(result.Rows) == 0 || result.Rows[0][0] == nil {
		return result.Err
	}
	return json.Unmarshal(result.Rows[0][0], into)
}

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// refusal is an error that only an operator can resolve.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// SQLSTATE codes.
const (
	insufficientPrivilege = "42501"
	invalidAuthorization  = "28000"
	invalidPassword       = "28P01"
	invalidEncoding       = "22021"
	unknownDatabase       = "3D000"
	lockNotAvailable      = "55P03"
	undefinedFile         = "58P01"
	protocolViolation     = "08P01"
)

func sqlState(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}

// permanent reports whether a retry would fail too.
func permanent(err error) bool {
	switch sqlState(err) {
	case insufficientPrivilege, invalidAuthorization, invalidPassword, invalidEncoding, unknownDatabase:
		return true
	}
	_, refused := errors.AsType[refusal](err)
	return refused
}
