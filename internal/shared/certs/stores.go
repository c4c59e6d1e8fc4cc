package certs

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"
)

var errPassword = errors.New("the store password is wrong or missing, or the file is corrupt")

// The format is detected from the content: keytool writes PKCS#12 even to a file named *.jks.
func isJKS(data []byte) bool { return bytes.HasPrefix(data, []byte{0xfe, 0xed, 0xfe, 0xed}) }

// isPKCS12 looks for an ASN.1 sequence that starts with version number 3.
func isPKCS12(data []byte) bool {
	return len(data) > 9 && data[0] == 0x30 && bytes.Contains(data[:9], []byte{2, 1, 3})
}

// decodeTrusted returns the certificates of a PEM file or truststore.
func decodeTrusted(data []byte, password string) (*x509.CertPool, error) {
	pool := x509.NewCertPool()
	var trusted []*x509.Certificate
	var err error
	switch {
	case isJKS(data):
		trusted, err = trustedInJKS(data, password)
	case isPKCS12(data):
		trusted, err = trustedInPKCS12(data, password)
	case pool.AppendCertsFromPEM(data):
		return pool, nil
	}
	if err != nil {
		return nil, err
	}
	if len(trusted) == 0 {
		return nil, errors.New("found no certificate in PEM, JKS or PKCS#12 format")
	}
	for _, certificate := range trusted {
		pool.AddCert(certificate)
	}
	return pool, nil
}

func trustedInPKCS12(data []byte, password string) ([]*x509.Certificate, error) {
	trusted, err := pkcs12.DecodeTrustStore(data, password)
	if err == nil {
		return trusted, nil
	}
	// One file may serve as both keystore and truststore.
	if _, first, rest, err := pkcs12.DecodeChain(data, password); err == nil {
		return append(rest, first), nil
	}
	return nil, pkcs12Error(err)
}

func pkcs12Error(err error) error {
	if errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return errPassword
	}
	return err
}

// A JKS file ends with the SHA-1 digest of its password, jksSalt and all bytes before the digest.
const jksSalt = "Mighty Aphrodite"

// loadJKS skips the integrity check if there is no password, as Java does.
func loadJKS(data []byte, password string) (keystore.KeyStore, error) {
	store := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	unread := bytes.NewReader(data)
	switch err := store.Load(unread, latin1(password)); {
	case err == nil:
		return store, nil
	case err.Error() != "got invalid digest": // the library has no error value for this
		return store, fmt.Errorf("invalid JKS file: %w", err)
	case password != "":
		return store, errPassword
	}
	// The library cannot skip the check, so it gets the digest that an empty password would have.
	entries := data[:len(data)-unread.Len()-sha1.Size]
	digest := sha1.Sum(slices.Concat([]byte(jksSalt), entries))
	return store, store.Load(bytes.NewReader(slices.Concat(entries, digest[:])), nil)
}

// latin1 encodes a password for the JKS library, which takes each byte as one Java char.
func latin1(password string) (encoded []byte) {
	for _, r := range password {
		encoded = append(encoded, byte(r))
	}
	return encoded
}

func trustedInJKS(data []byte, password string) ([]*x509.Certificate, error) {
	store, err := loadJKS(data, password)
	if err != nil {
		return nil, err
	}
	var trusted []*x509.Certificate
	for _, alias := range store.Aliases() {
		var der []byte
		if entry, err := store.GetTrustedCertificateEntry(alias); err == nil {
			der = entry.Certificate.Content
		} else if chain, _ := store.GetPrivateKeyEntryCertificateChain(alias); len(chain) > 0 {
			der = chain[0].Content // Java trusts the certificate of a key entry too
		}
		// As in a PEM bundle, one certificate that Go cannot parse does not spoil the others.
		if certificate, err := x509.ParseCertificate(der); err == nil {
			trusted = append(trusted, certificate)
		}
	}
	return trusted, nil
}

// keysInJKS returns every key entry. The TLS handshake picks one that the broker accepts.
func keysInJKS(data []byte, password, keyPassword string) ([]tls.Certificate, error) {
	store, err := loadJKS(data, password)
	if err != nil {
		return nil, err
	}
	var pairs []tls.Certificate
	for _, alias := range store.Aliases() {
		if !store.IsPrivateKeyEntry(alias) {
			continue
		}
		entry, err := store.GetPrivateKeyEntry(alias, latin1(cmp.Or(keyPassword, password)))
		if err != nil {
			return nil, fmt.Errorf("cannot decrypt key %q; check the key password", alias)
		}
		var der []byte
		for _, certificate := range entry.CertificateChain {
			der = append(der, certificate.Content...)
		}
		key, keyErr := x509.ParsePKCS8PrivateKey(entry.PrivateKey)
		chain, chainErr := x509.ParseCertificates(der)
		pair, pairErr := keyPair(key, chain)
		if err := cmp.Or(keyErr, chainErr, pairErr); err != nil {
			return nil, fmt.Errorf("key %q: %w", alias, err)
		}
		pairs = append(pairs, pair)
	}
	if len(pairs) == 0 {
		return nil, errors.New("the keystore has no private key")
	}
	return pairs, nil
}

func keyInPKCS12(data []byte, password string) ([]tls.Certificate, error) {
	key, first, rest, err := pkcs12.DecodeChain(data, password)
	if err != nil {
		return nil, pkcs12Error(err)
	}
	pair, err := keyPair(key, slices.Insert(rest, 0, first))
	return []tls.Certificate{pair}, err
}

// keyPair picks the key's certificate and its issuers. A store lists certificates in any order,
// and may include unrelated ones.
func keyPair(key any, all []*x509.Certificate) (tls.Certificate, error) {
	pair := tls.Certificate{PrivateKey: key}
	signer, ok := key.(crypto.Signer)
	next := slices.IndexFunc(all, func(c *x509.Certificate) bool {
		public, known := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		return ok && known && public.Equal(signer.Public())
	})
	if next < 0 {
		return pair, errors.New("no certificate matches the private key")
	}
	for next >= 0 {
		last := all[next]
		pair.Certificate = append(pair.Certificate, last.Raw)
		all = slices.DeleteFunc(all, last.Equal)
		next = slices.IndexFunc(all, func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, last.RawIssuer) })
	}
	return pair, nil
}
