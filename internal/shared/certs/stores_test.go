package certs_test

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/certs"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
)

// writeStores writes one client certificate to stores in the current directory, and returns it.
// The e2e test of router/kafkaio/internal/auth covers stores written by keytool.
func writeStores(t *testing.T) *x509.Certificate {
	t.Helper()
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	var pairs [2]tls.Certificate
	for i := range pairs {
		authority, err := kafkabroker.NewAuthority("certs")
		check(err)
		check(authority.Issue(".", "weir"))
		pairs[i], err = tls.LoadX509KeyPair("cert.pem", "key.pem")
		check(err)
	}
	key, leaf, unrelated := pairs[0].PrivateKey, pairs[0].Leaf, pairs[1].Leaf
	keys, err := pkcs12.Modern.Encode(key, unrelated, []*x509.Certificate{leaf}, "store")
	check(err)
	trust, err := pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{leaf}, "store")
	check(err)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	check(err)
	store, chain := keystore.New(), []keystore.Certificate{{Type: "X.509", Content: leaf.Raw}}
	check(store.SetPrivateKeyEntry("weir", keystore.PrivateKeyEntry{PrivateKey: der, CertificateChain: chain}, []byte("key")))
	var jks bytes.Buffer
	check(store.Store(&jks, []byte("store")))
	for name, data := range map[string][]byte{"p12": keys, "trust": trust, "jks": jks.Bytes(), "cut": jks.Bytes()[:50]} {
		check(os.WriteFile(name, data, 0o600))
	}
	return leaf
}

func TestJavaStores(t *testing.T) {
	t.Chdir(t.TempDir())
	leaf, log := writeStores(t), slog.New(slog.DiscardHandler)
	secrets := func(ref string) (string, error) { return strings.ToLower(ref), nil }
	for _, spec := range []functions.TLS{
		{CA: "trust", TruststorePassword: "STORE", Cert: "p12", Key: "p12", KeystorePassword: "STORE"},
		{CA: "p12", TruststorePassword: "STORE", Cert: "p12", Key: "p12", KeystorePassword: "STORE"},
		{CA: "jks", Cert: "jks", Key: "jks", KeystorePassword: "STORE", KeyPassword: "KEY"},
	} {
		files, err := certs.OpenWithSecrets(&spec, secrets, log)
		if err != nil {
			t.Fatal(err)
		}
		conf := files.Client()
		_, err = leaf.Verify(x509.VerifyOptions{Roots: conf.RootCAs})
		if chain := conf.Certificates[0].Certificate; err != nil || len(chain) != 1 || !bytes.Equal(chain[0], leaf.Raw) {
			t.Errorf("%+v: wrong certificates: %v", spec, err)
		}
	}
	for spec, want := range map[functions.TLS]string{
		{CA: "trust"}:                           "password is wrong or missing",
		{CA: "jks", TruststorePassword: "hush"}: "password is wrong",
		{CA: "cut"}:                             "invalid JKS file",
		{Cert: "p12", Key: "p12", KeystorePassword: "hush"}:      "password is wrong",
		{Cert: "jks", Key: "jks", KeystorePassword: "store"}:     "check the key password",
		{Cert: "trust", Key: "trust", KeystorePassword: "store"}: "private key missing",
	} {
		if _, err := certs.Open(&spec, log); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%+v: got %v, want %s", spec, err, want)
		}
	}
}
