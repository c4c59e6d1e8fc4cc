// Package recordtext converts keys and records between bytes and the text that the CLI prints and
// reads. Everything that it formats can be parsed back to the same bytes.
package recordtext

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// FormatKey returns key as printable text that the Auto encoding decodes to key. An ordinary key is
// returned unchanged. Any other key is put in double quotes, with \xHH escapes.
//
// JSON has no \x escape. A key that is itself a JSON string, as many Kafka serializers write, can
// therefore never be mistaken for an escaped key, and keeps its quotes.
func FormatKey(key string) string {
	if _, looksEscaped := unescapeKey(key); Printable(key) && strings.TrimSpace(key) == key && !looksEscaped {
		return key
	}
	text := []byte{'"'}
	for key != "" {
		r, n := utf8.DecodeRuneInString(key)
		if Printable(key[:n]) && r != '"' && r != '\\' && r != '\'' && r != ' ' {
			text = append(text, key[:n]...)
		} else {
			for i := range n {
				text = fmt.Appendf(text, `\x%02x`, key[i])
			}
		}
		key = key[n:]
	}
	return string(text) + `"`
}

// Printable reports whether text is valid UTF-8 without control or invisible characters.
func Printable(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) })
}

func unescapeKey(text string) (key string, escaped bool) {
	if !strings.HasPrefix(text, `"`) || !strings.Contains(text, `\x`) || !Printable(text) || json.Valid([]byte(text)) {
		return text, false
	}
	key, err := strconv.Unquote(text)
	if err != nil {
		return text, false
	}
	return key, true
}

// KeyEncoding is the notation of a key on the command line. It can be used as a flag value.
type KeyEncoding string

// The key encodings.
const (
	Auto   KeyEncoding = "auto" // the output of FormatKey
	Raw    KeyEncoding = "raw"
	JSON   KeyEncoding = "json" // the JSON form of Bytes
	Base64 KeyEncoding = "base64"
	Hex    KeyEncoding = "hex"
)

// String returns the name of the encoding.
func (e *KeyEncoding) String() string { return string(*e) }

// Type returns the name of the value in flag help.
func (e *KeyEncoding) Type() string { return "string" }

// Set selects an encoding by name.
func (e *KeyEncoding) Set(name string) error {
	switch *e = KeyEncoding(name); *e {
	case Auto, Raw, JSON, Base64, Hex:
		return nil
	}
	return errors.New("want auto, raw, json, base64 or hex")
}

// Decode returns the key that text stands for. Empty text is the empty key in every encoding.
func (e KeyEncoding) Decode(text string) (string, error) {
	var key Bytes
	var err error
	switch {
	case e == Raw || text == "":
		return text, nil
	case e == JSON:
		err = json.Unmarshal([]byte(text), &key)
	case e == Base64:
		key, err = base64.StdEncoding.DecodeString(text)
	case e == Hex:
		key, err = hex.DecodeString(text)
	default:
		text, _ = unescapeKey(text)
		return text, nil
	}
	if err != nil {
		return "", fmt.Errorf("key %.80q is not valid %s: %w", text, string(e), err)
	}
	return string(key), nil
}
