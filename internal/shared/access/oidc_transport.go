package access

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strings"
)

// ResolveFiles makes CA and TokenFile relative to dir, and checks that they can be read.
func (c *OIDCConfig) ResolveFiles(dir string) error {
	for _, path := range []*string{&c.CA, &c.TokenFile} {
		if *path != "" && !filepath.IsAbs(*path) {
			*path = filepath.Join(dir, *path)
		}
	}
	_, err := c.client()
	return err
}

// client reads the files on each call, because Kubernetes rotates them.
func (c OIDCConfig) client() (*http.Client, error) {
	t := providerTransport{checkURL: c.checkURL, next: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, TLSHandshakeTimeout: providerTimeout}}
	if c.CA != "" {
		pem, err := os.ReadFile(c.CA)
		if err != nil {
			return nil, fmt.Errorf("ca: %w", err)
		}
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("ca: %s contains no PEM certificate", c.CA)
		}
		t.next.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	if c.TokenFile != "" {
		token, err := os.ReadFile(c.TokenFile)
		if err != nil {
			return nil, fmt.Errorf("tokenFile: %w", err)
		}
		if t.token = strings.TrimSpace(string(token)); t.token == "" {
			return nil, fmt.Errorf("tokenFile: %s is empty", c.TokenFile)
		}
	}
	return &http.Client{Transport: t}, nil
}

// providerTransport adds a bearer token, except after a redirect or on an unencrypted network.
type providerTransport struct {
	next     *http.Transport
	token    string
	checkURL func(*url.URL) error // optional
}

func (t providerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if t.checkURL != nil {
		if err := t.checkURL(r.URL); err != nil {
			return nil, err
		}
	}
	if t.token != "" && r.Response == nil && confidential(r.URL) {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+t.token)
	}
	response, err := t.next.RoundTrip(r)
	if err == nil { // the library reads a discovery document of any size
		response.Body = http.MaxBytesReader(nil, response.Body, maxKeySetBytes)
	}
	return response, err
}

// confidential reports whether a URL uses TLS or loopback.
func confidential(u *url.URL) bool {
	ip, err := netip.ParseAddr(u.Hostname())
	return u.Scheme == "https" || u.Hostname() == "localhost" || err == nil && ip.IsLoopback()
}
