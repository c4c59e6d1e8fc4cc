package kubeapi

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Open returns a client of the API server at address, a host:port. dir holds a service account's
// files as the kubelet mounts them: ca.crt, namespace and token.
func Open(address, dir string) (*Client, error) {
	files := map[string]string{}
	for _, name := range []string{"ca.crt", "namespace", "token"} {
		var err error
		if files[name], err = readAccountFile(dir, name); err != nil {
			return nil, err
		}
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(files["ca.crt"])) {
		return nil, fmt.Errorf("%s contains no PEM certificate", filepath.Join(dir, "ca.crt"))
	}
	// With HTTP/1.1, a timeout closes the connection, so a dead API server costs only one request.
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, IdleConnTimeout: time.Minute}
	return &Client{Server: "https://" + address, Namespace: files["namespace"], Transport: bearer{dir, transport}}, nil
}

func readAccountFile(dir, name string) (string, error) {
	data, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		return "", fmt.Errorf("read the Kubernetes service account: %w", err)
	}
	return strings.TrimSpace(string(data)), nil
}

// bearer reads the token for each request, because the kubelet rotates it.
type bearer struct {
	dir  string
	next http.RoundTripper
}

func (b bearer) RoundTrip(request *http.Request) (*http.Response, error) {
	token, err := readAccountFile(b.dir, "token")
	if err != nil {
		return nil, err
	}
	request = request.Clone(request.Context())
	request.Header.Set("Authorization", "Bearer "+token)
	return b.next.RoundTrip(request)
}
