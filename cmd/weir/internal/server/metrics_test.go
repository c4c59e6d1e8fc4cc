package server

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"
)

func TestACertificateExpiresWithItsIssuers(t *testing.T) {
	now := time.Now().Truncate(time.Second)
	day := func(n int) time.Time { return now.Add(time.Duration(n) * 24 * time.Hour) }
	keys := map[string]ed25519.PrivateKey{}
	issue := func(name, issuer string, from, to int) *x509.Certificate {
		if keys[name] == nil {
			_, keys[name], _ = ed25519.GenerateKey(nil)
		}
		template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: day(from), NotAfter: day(to), IsCA: name != "leaf", BasicConstraintsValid: true}
		der, err := x509.CreateCertificate(rand.Reader, template, &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}, keys[name].Public(), keys[issuer])
		if err != nil {
			t.Fatal(err)
		}
		certificate, err := x509.ParseCertificate(der)
		if err != nil {
			t.Fatal(err)
		}
		return certificate
	}
	type list = []*x509.Certificate
	ca, shortCA, expiredCA := issue("ca", "ca", -1, 100), issue("ca", "ca", -20, 5), issue("ca", "ca", -20, -2)
	otherCA, intermediate := issue("other", "other", -20, 1), issue("intermediate", "ca", -20, 7)
	leaf := issue("leaf", "ca", -10, 50)
	for name, test := range map[string]struct {
		chain, roots list
		want         int
	}{
		"no CA":            {list{leaf}, nil, 50},
		"unrelated CA":     {list{leaf}, list{otherCA}, 50},
		"bundle":           {list{leaf}, list{otherCA, ca}, 50},
		"CA ends first":    {list{leaf}, list{shortCA}, 5},
		"CA has expired":   {list{leaf}, list{expiredCA}, -2},
		"CA was renewed":   {list{leaf}, list{shortCA, ca}, 50},
		"intermediate":     {list{issue("leaf", "intermediate", -10, 50), intermediate}, list{ca}, 7},
		"leaf has expired": {list{issue("leaf", "ca", -10, -3)}, list{ca}, -3},
	} {
		config := &tls.Config{Certificates: make([]tls.Certificate, 1)}
		for _, c := range test.chain {
			config.Certificates[0].Certificate = append(config.Certificates[0].Certificate, c.Raw)
		}
		if test.roots != nil {
			config.RootCAs = x509.NewCertPool()
		}
		for _, c := range test.roots {
			config.RootCAs.AddCert(c)
		}
		if got := expiryOf(config); !got.Equal(day(test.want)) {
			t.Errorf("%s: expires at %v, want %v", name, got, day(test.want))
		}
	}
}
