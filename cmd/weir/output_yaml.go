package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml/token"
)

// maxYAMLKey is the length up to which YAML allows a key without the "?" indicator.
const maxYAMLKey = 1024

var (
	// yamlSpecial matches text that YAML 1.1 or 1.2 reads as a number, a time or syntax.
	yamlSpecial = regexp.MustCompile(`(?i)^([-+]?(([\d_]+(:[0-5]?\d)*(\.[\d_]*)?|\.[\d_]+)(e[-+]?\d+)?|0[box][\da-f_]+|\.inf|\.nan)` +
		`|\d{4}-\d\d?-\d\d?([t ].*)?|(\?|---|\.\.\.)( .*)?|=|<<)$`)
	jsonExponent = regexp.MustCompile(`^(-?\d+)(\.\d+)?[eE]([-+]?)(\d+)$`)
)

// jsonToYAML converts a document so that YAML 1.1 and 1.2 both read the same values. The library's
// conversion changes the types of some numbers and strings, and does not escape control characters.
func jsonToYAML(document []byte) ([]byte, error) {
	w := yamlWriter{in: json.NewDecoder(bytes.NewReader(document))}
	w.in.UseNumber()
	err := w.value("", false)
	return w.out.Bytes(), err
}

type yamlWriter struct {
	in  *json.Decoder
	out bytes.Buffer
}

// value converts the next value and ends its last line.
func (w *yamlWriter) value(indent string, afterKey bool) error {
	t, err := w.in.Token()
	if err != nil {
		return err
	}
	open, nested := t.(json.Delim)
	if nested && w.in.More() {
		return w.collection(open == '[', indent, afterKey)
	}
	if afterKey {
		w.out.WriteByte(' ')
	}
	if nested { // and empty
		w.out.WriteString(open.String())
		t, err = w.in.Token()
	}
	w.out.WriteString(yamlToken(t) + "\n")
	return err
}

func (w *yamlWriter) collection(list bool, indent string, afterKey bool) error {
	prefix := ""
	if afterKey {
		if list { // its dashes align with the key
			indent = indent[2:]
		}
		prefix = "\n" + indent
	}
	for ; w.in.More(); prefix = indent {
		label := "- "
		if !list {
			key, err := w.in.Token()
			if err != nil {
				return err
			}
			if label = yamlToken(key); len(label) >= maxYAMLKey {
				label = "? " + label + "\n" + indent
			}
			label += ":"
		}
		w.out.WriteString(prefix + label)
		if err := w.value(indent+"  ", !list); err != nil {
			return err
		}
	}
	_, err := w.in.Token()
	return err
}

func yamlToken(t json.Token) string {
	switch v := t.(type) {
	case string:
		if token.IsNeedQuoted(v) || yamlSpecial.MatchString(v) {
			return strconv.Quote(v)
		}
		return printable(v)
	case json.Number:
		if !strings.ContainsAny(string(v), "eE") {
			return string(v)
		}
		m := jsonExponent.FindStringSubmatch(string(v)) // YAML 1.1 requires the point and the sign
		return m[1] + cmp.Or(m[2], ".0") + "e" + cmp.Or(m[3], "+") + m[4]
	case bool:
		return strconv.FormatBool(v)
	case json.Delim:
		return v.String()
	}
	return "null"
}
