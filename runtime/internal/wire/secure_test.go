package wire_test

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/runtime/internal/wire"
)

func authority(t testing.TB) *kafkabroker.Authority {
	t.Helper()
	a, err := kafkabroker.NewAuthority("authority")
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// issue writes a process's certificates to dir, replacing any that are there.
func issue(t testing.TB, a *kafkabroker.Authority, dir string) *functions.TLS {
	t.Helper()
	if err := a.Issue(dir, "weir"); err != nil {
		t.Fatal(err)
	}
	return &functions.TLS{CA: filepath.Join(dir, "ca.pem"), Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
}

// secured is a process with certificates and no token.
func secured(files *functions.TLS, addresses ...string) func(*wire.HostConfig) {
	return func(c *wire.HostConfig) { c.TLS, c.Token, c.Seeds = files, "", addresses }
}

func TestCertificatesAreRenewedWithoutARestart(t *testing.T) {
	s := &streets{}
	first, second := authority(t), authority(t)
	ofA, ofB, ofC := t.TempDir(), t.TempDir(), t.TempDir()
	a := start(t, s, "a", secured(issue(t, first, ofA)))
	b := start(t, s, "b", secured(issue(t, first, ofB), a.address))
	to, from := &mail{t: t, from: a.endpoint}, &mail{t: t, from: b.endpoint}
	to.here("b")
	from.here("a")

	issue(t, second, ofA)
	issue(t, second, ofB)
	b.endpoint.Send("a", numbered(1)) // the existing connection still works
	if n := to.number("b"); n != 1 {
		t.Errorf("%d arrived", n)
	}
	old := start(t, s, "old", secured(issue(t, first, ofC), a.address))
	old.log.await(t, "certificate") // its CA is no longer trusted
	a.log.await(t, "connection refused")
	s.cut(false)
	to.gone("b")
	from.gone("a")
	to.here("b") // with the renewed certificates
	from.here("a")
	b.endpoint.Send("a", numbered(2))
	if n := to.number("b"); n != 2 {
		t.Errorf("%d arrived", n)
	}
}

func TestTLSOnOneSideOnlyIsRefusedWithTheReason(t *testing.T) {
	for name, c := range map[string]struct {
		accepts, dials bool
		logA, logB     string
	}{
		"who is dialed has it": {true, false, "TLS handshake", "whether the peer requires TLS"},
		"who dials has it":     {false, true, "the peer uses TLS and this process does not", "TLS handshake"},
	} {
		t.Run(name, func(t *testing.T) {
			s := &streets{}
			files := issue(t, authority(t), t.TempDir())
			a := start(t, s, "a", func(h *wire.HostConfig) {
				if c.accepts {
					h.TLS = files
				}
			})
			b := start(t, s, "b", func(h *wire.HostConfig) {
				h.Seeds = []string{a.address}
				if c.dials {
					h.TLS = files
				}
			})
			a.log.await(t, c.logA)
			b.log.await(t, c.logB)
		})
	}
}

func TestAProcessWithoutACertificateIsNotMadeOrNotLetIn(t *testing.T) {
	s := &streets{}
	files := issue(t, authority(t), t.TempDir())
	_, err := wire.NewHost(wire.HostConfig{Cluster: "c", Role: "r", Name: "n", TLS: &functions.TLS{CA: files.CA}, Log: discard()})
	if err == nil || !strings.Contains(err.Error(), "needs all of ca, cert and key") {
		t.Error(err)
	}
	_, err = wire.NewHost(wire.HostConfig{Cluster: "c", Role: "r", Name: "n", Log: discard(),
		TLS: &functions.TLS{CA: files.CA, Cert: files.Cert + ".gone", Key: files.Key}})
	if err == nil || !strings.Contains(err.Error(), "cert.pem.gone") {
		t.Error(err)
	}
	a := start(t, s, "a", secured(files))
	b := start(t, s, "b", secured(issue(t, authority(t), t.TempDir()), a.address))
	b.log.await(t, "certificate signed by unknown authority")
	a.log.await(t, "connection refused")
}

func TestWhoShowsNoCertificateIsNotLetIn(t *testing.T) {
	s := &streets{}
	files := issue(t, authority(t), t.TempDir())
	a := start(t, s, "a", secured(files))
	pem, err := os.ReadFile(files.CA)
	if err != nil {
		t.Fatal(err)
	}
	conf := &tls.Config{ServerName: "127.0.0.1", RootCAs: x509.NewCertPool()}
	conf.RootCAs.AppendCertsFromPEM(pem)
	conn, err := tls.Dial("tcp", a.address, conf)
	if err == nil { // the dialer finishes before the peer verifies its certificate
		_, err = conn.Read(make([]byte, 1))
		_ = conn.Close() // only the read's result matters
	}
	if err == nil || !strings.Contains(err.Error(), "certificate required") {
		t.Error(err)
	}
	a.log.await(t, "client didn't provide a certificate")
}
