package config

import (
	"fmt"
	"regexp"
	"time"

	"github.com/spf13/pflag"

	"github.com/weir-run/weir/internal/command/hostenv"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/access"
)

// Security holds the TLS and authentication settings of the HTTP ports.
type Security struct {
	Cert           string `koanf:"tls-cert"`
	Key            string `koanf:"tls-key"`
	CA             string `koanf:"tls-ca"`
	AdminTokenFile string `koanf:"admin-token-file"`
	OIDCConfig     string `koanf:"oidc-config"`
	Authenticate   bool   `koanf:"authenticate"`
	AllowedHosts   string `koanf:"allowed-hosts"`
	AuditRetention string `koanf:"audit-retention"`
}

func addSecurityFlags(flags *pflag.FlagSet, role string) {
	flags.String("tls-cert", "", "PEM file of the certificate chain for the control API and the data plane; reloaded on change")
	flags.String("tls-key", "", "PEM file of the private key for --tls-cert")
	flags.String("admin-token-file", "", "file with the first admin token; turns authentication on")
	flags.String("oidc-config", "", "YAML file that names an OpenID Connect provider and maps its claims to roles; turns authentication on")
	flags.Bool("authenticate", false, "turn authentication on without an admin token, as on a TaskManager")
	flags.String("allowed-hosts", "", "serve only these comma-separated host names, localhost and IP addresses; prevents DNS rebinding with --insecure-listen")
	flags.String("audit-retention", "", "delete audit log entries after this time, such as 90d (default: keep them)")
	if role != "" {
		flags.String("tls-ca", "", "PEM file of the CA with which a standby verifies the leader's --tls-cert (default: the system's CAs)")
	}
}

// Authenticated reports whether requests need a token.
func (s *Security) Authenticated() bool {
	return s.Authenticate || s.AdminTokenFile != "" || s.OIDCConfig != ""
}

// AuditLifetime returns how long audit entries are kept, or 0 if they are never deleted.
func (s *Security) AuditLifetime() time.Duration {
	d, _ := access.ParseLifetime(s.AuditRetention) // resolve has checked it
	return d
}

var hostList = regexp.MustCompile(`^([\w.-]+( *, *[\w.-]+)*)?$`)

func (s *Security) files() map[string]*string {
	return map[string]*string{"tls-cert": &s.Cert, "tls-key": &s.Key, "tls-ca": &s.CA, "admin-token-file": &s.AdminTokenFile, "oidc-config": &s.OIDCConfig}
}

func (s *Security) resolve(env hostenv.Env) error {
	if (s.Cert == "") != (s.Key == "") || s.CA != "" && s.Cert == "" {
		return usererr.New("configuration: tls-cert or tls-key is missing", "set both to serve HTTPS")
	}
	if _, err := access.ParseLifetime(s.AuditRetention); err != nil && s.AuditRetention != "" {
		return usererr.New(fmt.Sprintf("configuration: audit-retention is %q; %v", s.AuditRetention, err), "omit it to keep all entries")
	}
	if !hostList.MatchString(s.AllowedHosts) {
		return usererr.New(fmt.Sprintf("configuration: allowed-hosts is %q", s.AllowedHosts), "list host names without a scheme, port or wildcard, separated by commas")
	}
	for key, file := range s.files() {
		if *file == "" {
			continue
		}
		path, err := env.Expand(*file)
		if err != nil {
			return fmt.Errorf("configuration: %s: %w", key, err)
		}
		*file = env.Abs(path)
	}
	return nil
}

func (s *Security) addTo(values map[string]any) {
	for key, file := range s.files() {
		if *file != "" {
			values[key] = *file
		}
	}
	if s.AllowedHosts != "" {
		values["allowed-hosts"] = s.AllowedHosts
	}
	if s.AuditRetention != "" {
		values["audit-retention"] = s.AuditRetention
	}
	if s.Authenticate {
		values["authenticate"] = true
	}
}
