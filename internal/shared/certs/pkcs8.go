package certs

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"

	"github.com/youmark/pkcs8"
)

// decryptKey decrypts a PKCS#8 key in PEM form. It returns other keys as they are.
func decryptKey(key []byte, password string) (plain []byte, err error) {
	block, _ := pem.Decode(key)
	if password == "" || block == nil || block.Type != "ENCRYPTED PRIVATE KEY" {
		return key, nil
	}
	defer func() {
		if cause := recover(); cause != nil { // the library does not check the length of the ciphertext
			err = fmt.Errorf("the encrypted key is corrupt: %v", cause)
		}
	}()
	private, err := pkcs8.ParsePKCS8PrivateKey(block.Bytes, []byte(password))
	if err != nil {
		return nil, fmt.Errorf("%w; check the password, or convert the key with openssl pkcs8 -topk8 -v2 aes256", err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(private)
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}
