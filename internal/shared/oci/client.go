// Package oci pushes and pulls modules in the CNCF layout for Wasm OCI artifacts: an image manifest
// with a Wasm config and exactly one layer, which is the module.
package oci

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"oras.land/oras-go/v2/errdef"
	"oras.land/oras-go/v2/registry"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/credentials"
	"oras.land/oras-go/v2/registry/remote/errcode"

	"github.com/weir-run/weir/internal/base/ociref"
)

const (
	configType = "application/vnd.wasm.config.v0+json"
	layerType  = "application/wasm"

	maxManifestBytes = 256 << 10
	maxHeaderBytes   = 64 << 10
	connectTimeout   = 10 * time.Second
	// pullTimeout limits the wait for each response of a pull, which other deployments may be queued behind.
	pullTimeout = 10 * time.Second
)

// ErrUnavailable marks a failure that may pass. Any other error is a refusal.
var ErrUnavailable = errors.New("the registry is unavailable")

// Client says how to connect to a registry. Calls share neither connections nor tokens.
type Client struct {
	Username, Password string
	// Docker uses Docker's configuration and credential helpers instead of Username and Password.
	Docker       bool
	DockerConfig string // the text of a config.json, whose auths replace Username and Password
	CACert       string // PEM, trusted in addition to the system's roots
	PlainHTTP    bool
	// Allow, if set, is asked before each request, including redirects and those for tokens.
	Allow func(*url.URL) error
}

// open leaves authentication to oras, which drops credentials if a redirect leaves their origin.
func (c *Client) open(ref ociref.Ref, responseTimeout time.Duration) (*remote.Repository, error) {
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: connectTimeout}).DialContext,
		TLSHandshakeTimeout: connectTimeout, ResponseHeaderTimeout: responseTimeout, MaxResponseHeaderBytes: maxHeaderBytes, DisableKeepAlives: true,
	}
	if c.CACert != "" {
		roots, err := x509.SystemCertPool()
		if err != nil {
			return nil, err
		}
		if !roots.AppendCertsFromPEM([]byte(c.CACert)) {
			return nil, errors.New("the registry's CA is not a PEM certificate")
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	credential := auth.StaticCredential(ref.Host, auth.Credential{Username: c.Username, Password: c.Password})
	if c.DockerConfig != "" {
		store, err := credentials.NewMemoryStoreFromDockerConfig([]byte(strings.TrimPrefix(c.DockerConfig, "\ufeff")))
		if err != nil { // which can quote the secret
			return nil, errors.New(`dockerConfig is not a Docker configuration; want JSON such as {"auths": {"HOST": {"auth": "BASE64"}}}`)
		}
		credential = func(ctx context.Context, host string) (auth.Credential, error) {
			// Docker Hub's entry has a URL as its name, of which the store keeps only the host.
			host, _, _ = strings.Cut(strings.TrimPrefix(credentials.ServerAddressFromHostname(host), "https://"), "/")
			return store.Get(ctx, host)
		}
	}
	if c.Docker {
		store, err := credentials.NewStoreFromDocker(credentials.StoreOptions{})
		if err != nil {
			return nil, fmt.Errorf("read Docker's credentials: %w", err)
		}
		credential = credentials.Credential(store)
	}
	return &remote.Repository{
		Reference: registry.Reference{Registry: ref.Host, Repository: ref.Repository}, PlainHTTP: c.PlainHTTP, MaxMetadataBytes: maxManifestBytes,
		Client: &auth.Client{
			Client: &http.Client{Transport: guarded{c, transport}}, Header: http.Header{"User-Agent": {"weir"}},
			Credential: credential, Cache: auth.NewCache(),
		},
	}, nil
}

// guarded checks each request, and marks the failures of the network as ErrUnavailable.
type guarded struct {
	*Client
	next http.RoundTripper
}

func (g guarded) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "https" && !g.PlainHTTP {
		return nil, fmt.Errorf("the registry leads to %.256q without TLS", r.URL.Host)
	}
	if g.Allow != nil {
		if err := g.Allow(r.URL); err != nil {
			return nil, err
		}
	}
	response, err := g.next.RoundTrip(r)
	switch {
	case err == nil:
		response.Body = body{response.Body}
		return response, nil
	case errors.As(err, new(*tls.CertificateVerificationError)), errors.As(err, new(tls.RecordHeaderError)):
		return nil, err
	}
	return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
}

type body struct{ io.ReadCloser }

func (b body) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && err != io.EOF {
		err = fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return n, err
}

// explain classifies an error of oras, and shortens it to its cause.
func explain(err error) error {
	if response, ok := errors.AsType[*errcode.ErrorResponse](err); ok {
		status := response.StatusCode
		err = fmt.Errorf("%s responded %d %s", response.URL.Host, status, http.StatusText(status))
		if len(response.Errors) > 0 {
			err = fmt.Errorf("%w: %.200q", err, response.Errors[0].Message)
		}
		switch {
		case status == http.StatusInternalServerError && strings.Contains(response.URL.Path, "/manifests/sha256:"): // as Docker's registry does
			return fmt.Errorf("%w: %w; also check that the digest is the manifest's, as weir push prints it, and not the module's", ErrUnavailable, err)
		case status >= 500 || slices.Contains([]int{http.StatusRequestTimeout, http.StatusTooManyRequests}, status):
			return fmt.Errorf("%w: %w", ErrUnavailable, err)
		case status == http.StatusUnauthorized || status == http.StatusForbidden:
			return fmt.Errorf("%w; check the credentials and the repository's name", err)
		}
	}
	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, ErrUnavailable): // while it waits for a token
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	case errors.Is(err, auth.ErrBasicCredentialNotFound):
		return errors.New("the registry requires credentials")
	case errors.Is(err, errdef.ErrNotFound):
		return errors.New("the registry does not have it; check the reference, or push it with weir push")
	}
	return err
}
