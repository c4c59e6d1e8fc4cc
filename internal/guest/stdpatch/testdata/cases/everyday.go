// Package cases holds code that runs both natively and in a guest, so that tests can compare the two.
package cases

import (
	"bytes"
	"compress/gzip"
	"crypto"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
	"math/big"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Event is the input of the Everyday cases.
const Event = `{"id":"0b9f6c1e-57a2-4d0e-9c53-7e1f2a8d4b60","merchant":"shop-1234","cents":12999,"lat":52.52437,` +
	`"note":"write to ann@example.com or to bob@example.org about the order and the refund","tags":["a","b"]}`

type event struct {
	ID       string   `json:"id"`
	Merchant string   `json:"merchant"`
	Cents    int64    `json:"cents"`
	Lat      float64  `json:"lat"`
	Note     string   `json:"note"`
	Tags     []string `json:"tags"`
}

type link struct {
	next *link
	text string
}

var (
	line   = regexp.MustCompile(`^(\w+) (\S+) HTTP/[\d.]+ (\d{3})$`)
	email  = regexp.MustCompile(`[\w.]+@\w+\.[a-z]{2,}`)
	secret = []byte("0123456789abcdef0123456789abcdef")
	zipped = sync.OnceValue(func() []byte { return zip([]byte(Event)) })
	edKey  = sync.OnceValue(func() ed25519.PrivateKey { return ed25519.NewKeyFromSeed(secret) })
	ecKey  = sync.OnceValues(func() (*ecdsa.PrivateKey, []byte) {
		key := must(ecdsa.ParseRawPrivateKey(elliptic.P256(), secret))
		return key, must(key.Sign(nil, secret, crypto.SHA256))
	})
)

// Run runs a case.
func Run(name string, in []byte) []byte {
	if run := Everyday[name]; run != nil {
		return run(in)
	}
	t := &trial{Rand: rand.New(rand.NewPCG(must(strconv.ParseUint(string(in), 10, 64)), 1))}
	Random[name].run(t)
	return t.log
}

// Everyday holds typical uses of the standard library.
var Everyday = map[string]func(in []byte) []byte{
	"text": func(in []byte) []byte {
		m, user := line.FindStringSubmatch("POST /v2/cart/123456/pay?src=mail&lang=de HTTP/1.1 200"), sha256.Sum256(in[:10])
		return []byte(hex.EncodeToString(user[:]) + fmt.Sprintf("%s #%d", m[3], 9*len(in)))
	},
	"redact":  func(in []byte) []byte { return email.ReplaceAll(in, []byte("***")) },
	"compile": func(in []byte) []byte { return regexp.MustCompile(`shop-\d+`).Find(in) },
	"allocate": func(in []byte) []byte {
		var head *link
		for n := range 50 {
			head = &link{head, string(in[:n])}
		}
		return []byte(head.text)
	},
	"garbage": func(in []byte) []byte { return bytes.Repeat(in, 24)[:8] },
	"words": func(in []byte) []byte {
		counts := map[string]int{}
		for _, word := range strings.Split(strings.ToLower(string(in)), " ") {
			counts[word]++
		}
		return []byte(strings.Join(slices.Sorted(maps.Keys(counts)), ","))
	},
	"json": func(in []byte) []byte {
		var e event
		return must(json.Marshal(must(&e, json.Unmarshal(in, &e))))
	},
	"stream": func(in []byte) []byte {
		var e event
		var out bytes.Buffer
		must(0, json.NewDecoder(bytes.NewReader(in)).Decode(&e))
		return must(&out, json.NewEncoder(&out).Encode(e)).Bytes()
	},
	"hmac": func(in []byte) []byte {
		h := hmac.New(sha256.New, secret)
		h.Write(in)
		return h.Sum(nil)
	},
	"base64": func(in []byte) []byte {
		return must(base64.StdEncoding.DecodeString(base64.StdEncoding.EncodeToString(in)))
	},
	"gzip":   zip,
	"gunzip": func([]byte) []byte { return must(io.ReadAll(must(gzip.NewReader(bytes.NewReader(zipped()))))) },
	"float": func([]byte) []byte {
		f := must(strconv.ParseFloat("52.52437", 64))
		return []byte(fmt.Sprintf("%.2f %v", f, f/3))
	},
	"time": func([]byte) []byte {
		return must(time.Parse(time.DateTime, "2026-03-01 10:11:12")).AppendFormat(nil, time.RFC1123)
	},
	"math": func(in []byte) []byte {
		x := float64(len(in)) / 1000
		return []byte{byte(math.Asin(math.Sin(x)*math.Cos(x)) + math.Exp(x) + math.Log(9+x) + math.Pow(x, 2.5))}
	},
	"big": func(in []byte) []byte {
		n := new(big.Int).SetBytes(in[:12])
		return n.Mul(n, n).Div(n, big.NewInt(10007)).Append(nil, 10)
	},
	"gcm": func(in []byte) []byte {
		return must(cipher.NewGCM(must(aes.NewCipher(secret)))).Seal(nil, secret[:12], in, nil)
	},
	"ed25519": func(in []byte) []byte {
		signature := ed25519.Sign(edKey(), in)
		return strconv.AppendBool(signature, ed25519.Verify(ed25519.PublicKey(edKey()[32:]), in, signature))
	},
	"ecdsa": func([]byte) []byte {
		key, signature := ecKey()
		return strconv.AppendBool(nil, ecdsa.VerifyASN1(&key.PublicKey, secret, signature))
	},
	"rsa": func([]byte) []byte {
		key := &rsa.PublicKey{N: new(big.Int).SetBytes(bytes.Repeat([]byte{0xC5}, 256)), E: 65537}
		return must(rsa.EncryptOAEP(sha256.New(), bytes.NewReader(secret), key, secret, nil))
	},
}

func zip(in []byte) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	must(w.Write(in))
	return must(&out, w.Close()).Bytes()
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
