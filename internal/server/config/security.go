package config

import (
	"fmt"

	"github.com/spf13/pflag"

	"github.com/weir-run/weir/internal/hostenv"
	"github.com/weir-run/weir/internal/usererr"
)

// Security holds the TLS and authentication settings of the HTTP ports.
type Security struct {
	Cert           string `koanf:"tls-cert"`
	Key            string `koanf:"tls-key"`
	CA             string `koanf:"tls-ca"`
	AdminTokenFile string `koanf:"admin-token-file"`
	OIDCConfig     string `koanf:"oidc-config"`
	Authenticate   bool   `koanf:"authenticate"`
}

func addSecurityFlags(flags *pflag.FlagSet, role string) {
	flags.String("tls-cert", "", "PEM file of the certificate chain for the control API and the data plane; reloaded on change")
	flags.String("tls-key", "", "PEM file of the private key for --tls-cert")
	flags.String("admin-token-file", "", "file with the first admin token; turns authentication on")
	flags.String("oidc-config", "", "YAML file that names an OpenID Connect provider and maps its claims to roles; turns authentication on")
	flags.Bool("authenticate", false, "turn authentication on without an admin token, as on a TaskManager")
	if role != "" {
		flags.String("tls-ca", "", "PEM file of the CA with which a standby verifies the leader's --tls-cert (default: the system's CAs)")
	}
}

// Authenticated reports whether requests need a token.
func (s *Security) Authenticated() bool {
	return s.Authenticate || s.AdminTokenFile != "" || s.OIDCConfig != ""
}

func (s *Security) files() map[string]*string {
	return map[string]*string{"tls-cert": &s.Cert, "tls-key": &s.Key, "tls-ca": &s.CA, "admin-token-file": &s.AdminTokenFile, "oidc-config": &s.OIDCConfig}
}

func (s *Security) resolve(env hostenv.Env) error {
	if (s.Cert == "") != (s.Key == "") || s.CA != "" && s.Cert == "" {
		return usererr.New("configuration: tls-cert or tls-key is missing", "set both to serve HTTPS")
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
	if s.Authenticate {
		values["authenticate"] = true
	}
}
