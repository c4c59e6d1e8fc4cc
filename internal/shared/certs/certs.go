// Package certs loads TLS certificates from PEM files and from JKS and PKCS#12 stores.
//
// Files are read for every connection, so renewed certificates need no restart. If they are
// unusable, for example halfway through a renewal, the last good ones are used with a warning.
package certs

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"syscall"

	"github.com/weir-run/weir/functions"
)

// maxFileBytes bounds what is read of one file: the authorities of a whole system have a quarter of it.
const maxFileBytes = 1 << 20

// Files are the certificates that one set of files holds.
type Files struct {
	spec    functions.TLS
	secrets func(ref string) (string, error)
	log     *slog.Logger

	mu   sync.Mutex // guards last
	last *tls.Config
}

// Open reads the files and returns an error if they are unusable.
func Open(spec *functions.TLS, log *slog.Logger) (*Files, error) {
	return OpenWithSecrets(spec, nil, log)
}

// OpenWithSecrets is like Open, and resolves store passwords with secrets unless that is nil.
func OpenWithSecrets(spec *functions.TLS, secrets func(ref string) (string, error), log *slog.Logger) (*Files, error) {
	f := &Files{spec: *spec, secrets: secrets, log: log}
	var err error
	f.last, err = f.read()
	return f, err
}

func (f *Files) read() (conf *tls.Config, err error) {
	spec := f.spec
	for _, password := range []*string{&spec.TruststorePassword, &spec.KeystorePassword, &spec.KeyPassword} {
		if *password != "" && f.secrets != nil {
			if *password, err = f.secrets(*password); err != nil {
				return nil, fmt.Errorf("resolve store password: %w", err)
			}
		}
	}
	conf = &tls.Config{MinVersion: tls.VersionTLS12, ServerName: spec.ServerName}
	if spec.CA != "" {
		data, err := readFile(spec.CA)
		if err != nil {
			return nil, fmt.Errorf("read certificate authority: %w", err)
		}
		if conf.RootCAs, err = decodeTrusted(data, spec.TruststorePassword); err != nil {
			return nil, fmt.Errorf("read certificate authority %s: %w", spec.CA, err)
		}
	}
	if spec.Cert == "" && spec.Key == "" {
		return conf, nil
	}
	switch conf.Certificates, err = readKeys(&spec); {
	case err == nil:
		return conf, nil
	case spec.Cert == spec.Key:
		return nil, fmt.Errorf("read keystore %s: %w", spec.Cert, err)
	}
	return nil, fmt.Errorf("read certificate %s and key %s: %w", spec.Cert, spec.Key, err)
}

func readKeys(spec *functions.TLS) ([]tls.Certificate, error) {
	cert, err := readFile(spec.Cert)
	switch {
	case err != nil:
		return nil, err
	case isJKS(cert):
		return keysInJKS(cert, spec.KeystorePassword, spec.KeyPassword)
	case isPKCS12(cert):
		return keyInPKCS12(cert, spec.KeystorePassword)
	}
	key, err := readFile(spec.Key)
	if err == nil {
		key, err = decryptKey(key, spec.KeyPassword)
	}
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil && bytes.Contains(key, []byte("ENCRYPTED")) {
		err = errors.New("the PEM key is encrypted; decrypt it, or use a PKCS#8 key in its own file and set its password")
	}
	return []tls.Certificate{pair}, err
}

// readFile reads a file that a job may have named, and so whoever may deploy: a device may have no end, and a pipe nobody who
// writes to it. A link to a file is one, as Kubernetes mounts secrets.
func readFile(path string) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // it would wait for who writes to a pipe
	if err != nil {
		return nil, err
	}
	defer f.Close() // it was only read
	stat, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !stat.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	b, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if err != nil {
		return nil, err
	}
	if len(b) > maxFileBytes {
		return nil, fmt.Errorf("%s is larger than %d bytes", path, maxFileBytes)
	}
	return b, nil
}

// Client is for one connection to a server, which need not be changed: it has the name that the server must show, when the
// files' owner has set one.
func (f *Files) Client() *tls.Config {
	conf, err := f.read()
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil {
		f.log.Warn("cannot reload certificates; using the previous ones", "err", err)
		return f.last
	}
	f.last = conf
	return conf
}

// Mutual is for a server that wants a certificate of the same authority from every client. Files are read for each
// connection.
func (f *Files) Mutual() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		conf := f.Client().Clone()
		conf.ClientCAs, conf.ClientAuth = conf.RootCAs, tls.RequireAndVerifyClientCert
		return conf, nil
	}}
}
