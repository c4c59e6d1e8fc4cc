package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"sync"
	"time"
)

// reloadInterval keeps a busy listener from reading and parsing its files for every connection.
const reloadInterval = time.Second

// Server returns the configuration of a listener that does not ask for client certificates.
func (f *Files) Server() *tls.Config {
	var mu sync.Mutex
	var current *tls.Certificate
	var loaded time.Time
	return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(loaded) >= reloadInterval {
			current, loaded = &f.Client().Certificates[0], time.Now()
		}
		return current, nil
	}}
}

// AnyName is like Client, but accepts a trusted certificate for any name. The caller must check the
// peer's identity.
func (f *Files) AnyName() *tls.Config {
	conf := f.Client().Clone()
	conf.InsecureSkipVerify = true // replaced by VerifyConnection
	conf.VerifyConnection = func(s tls.ConnectionState) error { return verify(s.PeerCertificates, conf.RootCAs, "") }
	return conf
}

// Replica returns the configuration for a connection to another instance of this server. Behind a
// load balancer, certificates name the service and not its hosts. The peer may therefore present
// this server's certificate, or a trusted one for host or for this server's first DNS name.
func (f *Files) Replica(host string) *tls.Config {
	conf := f.Client().Clone()
	conf.InsecureSkipVerify = true // replaced by VerifyConnection
	conf.VerifyConnection = func(s tls.ConnectionState) error {
		own, err := x509.ParseCertificate(conf.Certificates[0].Certificate[0])
		if err != nil || bytes.Equal(own.Raw, s.PeerCertificates[0].Raw) {
			return err
		}
		if len(own.DNSNames) > 0 && verify(s.PeerCertificates, conf.RootCAs, own.DNSNames[0]) == nil {
			return nil
		}
		return verify(s.PeerCertificates, conf.RootCAs, host)
	}
	return conf
}

func verify(chain []*x509.Certificate, roots *x509.CertPool, name string) error {
	options := x509.VerifyOptions{Roots: roots, DNSName: name, Intermediates: x509.NewCertPool()}
	for _, cert := range chain[1:] {
		options.Intermediates.AddCert(cert)
	}
	_, err := chain[0].Verify(options)
	return err
}
