package apiclient

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/weir-run/weir/internal/command/hostenv"
	"github.com/weir-run/weir/internal/command/usererr"
)

const maxContextsBytes = 16 << 20

// Context is a server and the credentials for it.
type Context struct {
	Server string `json:"server"`
	Token  string `json:"token,omitempty"`
	CA     string `json:"ca,omitempty"` // PEM
}

// Client returns a client for the context.
func (c Context) Client() (*Client, error) {
	if u, err := url.Parse(c.Server); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, usererr.Usagef("--server %s: want http://host:port", c.Server)
	}
	token := strings.TrimSpace(strings.TrimPrefix(c.Token, "\ufeff"))
	if strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return nil, usererr.New("the token contains spaces or characters that are not ASCII", "give only the token, without the word Bearer")
	}
	var roots *x509.CertPool
	if c.CA != "" {
		if roots = x509.NewCertPool(); !roots.AppendCertsFromPEM([]byte(c.CA)) {
			return nil, usererr.New("the server's CA contains no PEM certificate", "check --server-ca or WEIR_SERVER_CA")
		}
	}
	return NewAuthenticated(c.Server, token, roots), nil
}

// Contexts is the file that weir login writes.
type Contexts struct {
	Current string             `json:"current,omitempty"`
	ByName  map[string]Context `json:"contexts"`
	path    string
}

// LoadContexts reads the user's contexts. A missing file has none.
func LoadContexts(env hostenv.Env) (*Contexts, error) {
	c := &Contexts{}
	if dir, _ := env.Lookup("XDG_CONFIG_HOME"); dir != "" {
		c.path = filepath.Join(env.Abs(dir), "weir", "contexts.json")
	} else if home, _ := env.Lookup("HOME"); home != "" {
		c.path = filepath.Join(home, ".config", "weir", "contexts.json")
	}
	// A service account's home directory may be inaccessible, or not a directory.
	if _, err := os.Stat(c.path); err == nil {
		data, err := hostenv.ReadFile(c.path, maxContextsBytes)
		if err == nil {
			err = json.Unmarshal(bytes.TrimPrefix(data, []byte("\ufeff")), c)
		}
		if err != nil {
			return nil, usererr.New(fmt.Sprintf("cannot read %s: %v", c.path, err), "repair the file, or delete it and run weir login")
		}
	}
	if c.ByName == nil {
		c.ByName = map[string]Context{}
	}
	return c, nil
}

// Get returns the context with a name.
func (c *Contexts) Get(name string) (Context, error) {
	saved, ok := c.ByName[name]
	if !ok {
		return saved, usererr.New(fmt.Sprintf("context %q does not exist", name), "see weir context list, or create it with weir login")
	}
	return saved, nil
}

// Save replaces the file atomically. Only the user can read it.
func (c *Contexts) Save() error {
	if c.path == "" {
		return usererr.New("cannot save the context without a home directory", "set HOME or XDG_CONFIG_HOME, or use WEIR_SERVER and WEIR_TOKEN")
	}
	if err := os.MkdirAll(filepath.Dir(c.path), 0o700); err != nil {
		return err
	}
	file, err := os.CreateTemp(filepath.Dir(c.path), ".contexts-")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name()) // fails after the rename
	encoder := json.NewEncoder(file)
	encoder.SetIndent("", "  ")
	if err := errors.Join(encoder.Encode(c), file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), c.path)
}
