package cases

import (
	"bytes"
	"compress/flate"
	"crypto"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/md5"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"math"
	"math/big"
	"math/rand/v2"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing/iotest"
)

// A trial draws inputs from a seed, and records the results.
type trial struct {
	*rand.Rand
	log []byte
}

func (t *trial) note(results ...any) { t.log = fmt.Appendln(t.log, results...) }

func pick[T any](t *trial, from ...T) T { return from[t.IntN(len(from))] }

func (t *trial) bytes(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(t.Uint32())
	}
	return b
}

func (t *trial) text(most int, parts ...string) (s string) {
	for range t.IntN(most + 1) {
		s += pick(t, parts...)
	}
	return s
}

// damage sometimes changes one bit of b.
func (t *trial) damage(b []byte) []byte {
	if len(b) > 0 && t.IntN(3) == 0 {
		b[t.IntN(len(b))] ^= 1 << t.IntN(8)
	}
	return b
}

// Random holds the cases whose input is a seed, and how many seeds a test tries.
var Random = map[string]struct {
	Seeds int
	run   func(*trial)
}{
	"patterns": {1500, patterns}, "long matches": {1, longMatches}, "hashes": {200, hashes}, "encodings": {400, encodings},
	"strings": {500, texts}, "formats": {1000, formats}, "documents": {800, documents}, "streams": {60, streams},
	"ciphers": {60, ciphers}, "signatures": {12, signatures}, "heap": {20, heap}, "side effects": {1, sideEffects},
}

func (t *trial) pattern(depth int) string {
	if depth == 0 {
		return pick(t, "a", "b", "ab", "k", "é", ".", "(?s:.)", "[ab]", "[^a]", `\w`, `\S`, `\p{Greek}`, `[_-ü]`, `\x{FFFD}`, `[^\s\S]`,
			"^", "$", "(?m:^)", "(?m:$)", `\b`, `\B`, "", "a*", ".*", `\w+`)
	}
	a, b := t.pattern(depth-1), t.pattern(t.IntN(depth))
	return pick(t, a+b, b+a, a+"|"+b, pick(t, "(", "(", "(?:", "(?i:")+a+")"+pick(t, "", "*", "+", "?", "*?", "+?", "??", "{2}", "{0,3}"))
}

func patterns(t *trial) {
	expr := fmt.Sprintf(pick(t, "%s", "%s", "^(%s)$", "^%s"), t.pattern(t.IntN(6)))
	re, err := pick(t, regexp.Compile, regexp.Compile, regexp.CompilePOSIX)(expr)
	if t.note(expr, err); err != nil {
		return
	}
	for range 4 {
		s := t.text(pick(t, 3, 12), "a", "a", "b", "ab", "K", "\u212A", "é", "É", "λ", " ", "\n", "\xff", "\xc3", "\x7f")
		t.note(s, re.MatchString(s), re.FindIndex([]byte(s)), re.FindAllStringSubmatchIndex(s, -1), re.ReplaceAllString(s, "<$1>"))
		if t.IntN(5) == 0 {
			re.Longest()
			t.note(re.FindReaderIndex(strings.NewReader(s)), re.Split(s, 3), re.Match(nil))
		}
	}
}

func longMatches(t *trial) {
	t.note(regexp.MustCompile(`(a*)*b`).FindStringSubmatchIndex(strings.Repeat("a", 5000)))
	t.note(regexp.MustCompile(`^(a)*$`).FindStringSubmatchIndex(strings.Repeat("a", 100_000))) // too deep for the host
	t.note(regexp.MustCompile(`\w+@\w+`).FindAllStringIndex(strings.Repeat(Event, 50), -1))
}

func hashes(t *trial) {
	h := pick[hash.Hash](t, md5.New(), sha1.New(), sha256.New(), sha256.New224(), sha512.New(), sha512.New384(), crc32.NewIEEE(),
		crc32.New(crc32.MakeTable(pick[uint32](t, crc32.Castagnoli, crc32.Koopman))))
	for range 3 {
		b := t.bytes(pick(t, 0, 55, 64, 128, t.IntN(400)))
		h.Write(b)
		t.note(string(h.Sum(nil)), sha256.Sum256(b), crc32.ChecksumIEEE(b))
	}
}

func encodings(t *trial) {
	e := pick(t, base64.StdEncoding, base64.RawStdEncoding, base64.URLEncoding.Strict(), base64.RawURLEncoding, base64.StdEncoding.WithPadding('!'),
		base64.NewEncoding("BACDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"))
	b := t.bytes(t.IntN(70))
	text := t.damage([]byte(e.EncodeToString(b) + t.text(1, "\n", "=", "A")))
	t.note(string(text), hex.EncodeToString(b))
	n, err := e.Decode(text, text)
	t.note(string(text[:n]), err)
}

func texts(t *trial) {
	a := t.text(40, "@", "A", "Z", "[", "`", "a", "z", "{", "\x00", "\x7f") + t.text(1, "Äö", "\xc1")
	b := string(t.damage([]byte(a))) + t.text(1, "a")
	t.note(a == b, a < b, bytes.Compare([]byte(b), []byte(a)), strings.Count(a, "A"), bytes.Count([]byte(b), []byte{0}))
	tail := a[t.IntN(len(a)+1):]
	t.note(strings.IndexByte(tail, 'Z'), bytes.IndexByte([]byte(tail), 0), strings.Compare(tail, b), strings.HasSuffix(b, tail), strings.Count(tail, "a"))
	t.note(strings.ToLower(b), strings.ToUpper(b))
}

func formats(t *trial) {
	f := pick(t, t.Float64(), float64(t.IntN(1e6))/-1000, math.Float64frombits(t.Uint64()), 9e19, 2e-20, math.NaN())
	t.note(strconv.FormatFloat(f, pick[byte](t, 'e', 'f', 'g', 'G', 'x', 'b', '?'), t.IntN(22)-2, pick(t, 64, 64, 32)))
	var operands []any
	for range t.IntN(4) {
		operands = append(operands, pick[any](t, "é", "", -3, int64(12), f, nil, crypto.SHA1))
	}
	t.note(fmt.Sprintf(t.text(5, "%s", "%d", "%v", "%v", "ü ", "%%", "%", "%[1]v", "%*d", "%.2f", "%w"), operands...))
}

// nested calls encoding/json from within encoding/json.
type nested struct{ Tags []string }

func (n *nested) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &n.Tags) }

func (n *nested) MarshalJSON() ([]byte, error) { return json.Marshal(n.Tags) }

// counter changes the value that contains it.
type counter struct{ n *int }

func (c counter) MarshalText() ([]byte, error) { *c.n++; return nil, nil }

func sideEffects(t *trial) {
	var v struct {
		First any
		N     int
	}
	c := counter{&v.N}
	for _, v.First = range []any{c, &c, []counter{c}, map[counter]int{c: 1}, map[string]any{"a": c}, struct{ counter }{c}} {
		t.note(string(must(json.Marshal(&v))))
	}
}

func documents(t *trial) {
	target := func() any {
		var indirect any = &event{Cents: 1}
		return pick[any](t, new(event), new(event), new(*event), &event{ID: "kept", Tags: []string{"x", "y", "z"}}, new(any), &indirect,
			new(map[string]any), &map[string]any{"kept": 1}, new(struct{ Tags nested }), new(struct{ Tags json.RawMessage }), new([]event),
			new(nested), new(struct{}), new(int), (*event)(nil), event{}, nil)
	}
	document := func() string {
		return pick(t, Event, Event, "["+strings.Repeat(Event+",", 5)+"{}]", `{"id":"<\"}\\","cents":"x","lat":1}`, ` {"tags":["<"],"other":1e2} `, "null", "12 ")
	}
	text, v := t.damage([]byte(document())), target()
	t.note(string(text), json.Valid(text), json.Unmarshal(text, v))
	clear(text)
	out, err := json.Marshal(v)
	t.note(string(out), err)
	if p := reflect.ValueOf(v); p.Kind() == reflect.Pointer && !p.IsNil() {
		t.note(string(must(json.MarshalIndent(p.Elem().Interface(), "", ""))))
	}
	var stream bytes.Buffer
	source := bytes.NewReader(t.damage([]byte(document() + document())))
	d, e := json.NewDecoder(pick[io.Reader](t, source, iotest.HalfReader(source), iotest.DataErrReader(source))), json.NewEncoder(&stream)
	pick(t, func() {}, d.UseNumber, d.DisallowUnknownFields, func() { e.SetEscapeHTML(false) }, func() { t.note(d.Token()) })()
	for range 3 {
		v = target()
		err := d.Decode(v)
		if syntax, ok := err.(*json.SyntaxError); ok {
			t.note(syntax.Offset)
		}
		t.note(err, d.InputOffset(), e.Encode(v))
	}
	t.note(stream.String(), string(out))
}

func streams(t *trial) {
	var packed bytes.Buffer
	level, dict := t.IntN(12)-2, pick(t, nil, nil, nil, []byte(Event))
	w := must(flate.NewWriter(io.Discard, level))
	if dict != nil {
		w = must(flate.NewWriterDict(io.Discard, level, dict))
	}
	t.note(w.Write(secret))
	w.Reset(&packed)
	for range t.IntN(4) {
		t.note(w.Write(append(bytes.Repeat([]byte(Event), pick(t, 0, 1, 3, 200)), t.bytes(t.IntN(50))...)))
		if t.IntN(8) == 0 {
			t.note(w.Flush(), packed.Len())
		}
	}
	t.note(w.Close(), w.Close(), packed.String())
	t.note(w.Write(secret))
	b := append(t.damage(packed.Bytes()), "trailer"...)
	source := pick[io.Reader](t, bytes.NewReader(b), bytes.NewBuffer(b))
	plain, err := io.ReadAll(flate.NewReaderDict(source, dict))
	t.note(len(plain), crc32.ChecksumIEEE(plain), err, string(must(io.ReadAll(source))))

	_, closed := io.Pipe()
	t.note(closed.Close())
	w = must(flate.NewWriter(closed, level))
	t.note(w.Close(), w.Flush())
}

func ciphers(t *trial) {
	block := must(aes.NewCipher(t.bytes(pick(t, 16, 24, 32))))
	gcm := must(cipher.NewGCM(block))
	gcm = pick(t, gcm, gcm, must(cipher.NewGCMWithTagSize(block, 12)), must(cipher.NewGCMWithNonceSize(block, 8)))
	nonce, data := t.bytes(gcm.NonceSize()), t.bytes(t.IntN(3))
	sealed := t.damage(gcm.Seal(nil, nonce, t.bytes(pick(t, 0, 16, 41)), data))
	t.note(sealed)
	t.note(gcm.Open(sealed[:0], nonce, sealed, data))
}

func signatures(t *trial) {
	key, message := ed25519.NewKeyFromSeed(t.bytes(32)), t.bytes(t.IntN(200))
	signature := t.damage(ed25519.Sign(key, message))
	t.note(signature, ed25519.VerifyWithOptions(ed25519.PublicKey(key[32:]), message, signature, &ed25519.Options{}))
	ec, signature := ecKey()
	t.note(signature, ecdsa.VerifyASN1(&ec.PublicKey, t.damage(slices.Clone(secret)), t.damage(slices.Clone(signature))))
	modulus := slices.Concat([]byte{0xFF}, t.bytes(pick(t, 126, 131, 254, 510, 518)), []byte{1})
	t.note(rsa.EncryptOAEP(sha256.New(), bytes.NewReader(secret), &rsa.PublicKey{N: new(big.Int).SetBytes(modulus), E: 17}, secret, nil))
}

// survivors outlive collections, so that later objects are allocated between them. Each reports
// whether its object is intact.
var survivors [1000]func() bool

func heap(t *trial) {
	intact := true
	for range 1000 {
		slot := &survivors[t.IntN(pick(t, 10, len(survivors)))]
		intact = intact && (*slot == nil || (*slot)())
		*slot = pick(t, object[[0]int], object[[1]int], object[[2]int], object[string], object[[6]int], object[[55]int], plainObject)(t)
	}
	runtime.GC()
	t.note(intact)
}

func object[Padding comparable](t *trial) func() bool {
	type element struct {
		padding Padding
		p       *uint32
	}
	s, mark, zeroed := make([]element, t.IntN(pick(t, 4, 4, 24))), t.Uint32(), true
	for i := range s {
		zeroed = zeroed && s[i] == element{}
		s[i].p = new(mark)
	}
	single := &element{p: new(mark)}
	return func() bool {
		return zeroed && *single.p == mark && !slices.ContainsFunc(s, func(e element) bool { return *e.p != mark })
	}
}

func plainObject(t *trial) func() bool {
	b, mark := make([]byte, t.IntN(pick(t, 20, 1100))), []byte{byte(t.Uint32())}
	zeroed := bytes.Count(b, []byte{0}) == len(b)
	copy(b, bytes.Repeat(mark, len(b)))
	return func() bool { return zeroed && bytes.Count(b, mark) == len(b) }
}
