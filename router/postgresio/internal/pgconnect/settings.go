// Package pgconnect declares the settings that name a PostgreSQL database, and connects to it.
package pgconnect

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-run/weir/functions"
)

const (
	defaultPort           = "5432"
	defaultConnectTimeout = "10" // seconds
)

// Fields returns the fields url, password and tls, followed by a kind's own.
func Fields(own ...functions.Field) []functions.Field {
	return append([]functions.Field{
		{
			Name: "url", Type: functions.URLField, Required: true, MultiHost: true,
			Doc:   "The database, as `postgres://user@host:port/database`. Of several hosts with commas between them, the primary is used.",
			Ports: map[string]string{"postgres": defaultPort, "postgresql": defaultPort},
			Query: []string{"sslmode", "channel_binding", "application_name", "connect_timeout", "target_session_attrs"},
		},
		{Name: "password", Type: functions.SecretField, Doc: "A secret reference."},
		{Name: "tls", Type: functions.TLSField, Doc: "`true`, or the certificates to use."},
	}, own...)
}

// Validate checks those fields, for ConnectorKind.Validate.
func Validate(s *functions.ConnectorSettings) (field string, err error) {
	u, hosts := s.URL("url")
	query := u.Query()
	switch mode := query.Get("sslmode"); {
	case u.User.Username() == "":
		return "url", errors.New("the user is missing; write postgres://user@host/database")
	case strings.ContainsRune(u.User.Username()+u.Path+query.Get("application_name"), 0):
		return "url", errors.New("must not contain %00")
	case slices.ContainsFunc(hosts, func(address string) bool { _, port := split(address); return port == 0 }):
		return "url", errors.New("the port must be 1 to 65535")
	case !slices.Contains([]string{"", "disable", "prefer", "require", "verify-ca", "verify-full"}, mode):
		return "url", errors.New("sslmode must be disable, prefer, require, verify-ca or verify-full")
	case !slices.Contains([]string{"", "disable", "prefer", "require"}, query.Get("channel_binding")):
		return "url", errors.New("channel_binding must be disable, prefer or require")
	case !slices.Contains([]string{"", "any", "read-write", "primary"}, query.Get("target_session_attrs")):
		return "url", errors.New("target_session_attrs must be read-write, primary or any, because Weir needs the primary")
	case number(cmp.Or(query.Get("connect_timeout"), defaultConnectTimeout)) == 0:
		return "url", errors.New("connect_timeout must be 1 to 65535 seconds")
	case s.TLS != nil && (mode == "disable" || mode == "prefer"):
		return "tls", fmt.Errorf("contradicts sslmode=%s in the url; remove one of them", mode)
	}
	return "", nil
}

// Database returns the name of the database.
func Database(s *functions.ConnectorSettings) string {
	u, _ := s.URL("url")
	return cmp.Or(strings.TrimPrefix(u.Path, "/"), u.User.Username())
}

// Location returns the URL without its user and options. Lane IDs depend on its exact text.
func Location(s *functions.ConnectorSettings) string {
	_, hosts := s.URL("url")
	slices.Sort(hosts)
	return "postgres://" + strings.Join(hosts, ",") + "/" + Database(s)
}

// Identity returns the same text for settings with the same database, role and transport security.
func Identity(s *functions.ConnectorSettings) string {
	u, _ := s.URL("url")
	query := u.Query()
	return fmt.Sprintf("%q %q %s %s %#v", Location(s), u.User.Username(),
		cmp.Or(query.Get("sslmode"), "prefer"), cmp.Or(query.Get("channel_binding"), "prefer"), s.TLS)
}

// split returns the port 0 if the address is invalid.
func split(address string) (host string, port uint16) {
	host, text, _ := net.SplitHostPort(address)
	return host, number(text)
}

// number returns 0 if text is invalid.
func number(text string) uint16 {
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return 0
	}
	return uint16(n)
}
