package certs_test

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/certs"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
)

// issuer returns a function that writes a certificate of one new CA to a directory, and opens it.
func issuer(t *testing.T) func(dir, name string) *certs.Files {
	ca, err := kafkabroker.NewAuthority("test")
	if err != nil {
		t.Fatal(err)
	}
	return func(dir, name string) *certs.Files {
		if err := ca.Issue(dir, name); err != nil {
			t.Fatal(err)
		}
		files, err := certs.Open(&functions.TLS{CA: dir + "/ca.pem", Cert: dir + "/cert.pem", Key: dir + "/key.pem"}, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		return files
	}
}

func TestServerReloadsItsCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		issue, dir := issuer(t), t.TempDir()
		server := issue(dir, "old").Server()
		for _, want := range []string{"old", "new"} {
			if cert, err := server.GetCertificate(nil); err != nil || cert.Leaf.Subject.CommonName != want {
				t.Errorf("did not get the %s certificate: %v", want, err)
			}
			issue(dir, "new")
			time.Sleep(time.Second)
		}
	})
}

func TestReplicaVerification(t *testing.T) {
	issue := issuer(t)
	own := issue(t.TempDir(), "service")
	for peer, want := range map[*certs.Files]bool{
		own: true, issue(t.TempDir(), "service"): true, issue(t.TempDir(), "host"): true,
		issue(t.TempDir(), "other"): false, issuer(t)(t.TempDir(), "service"): false,
	} {
		leaf := peer.Client().Certificates[0].Leaf
		if err := own.Replica("host.test").VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{leaf}}); (err == nil) != want {
			t.Errorf("%s: got %v, want accepted = %v", leaf.DNSNames, err, want)
		}
	}
}
