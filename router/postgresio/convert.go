package postgresio

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/weir-run/weir/internal/guest/values"
)

// scalarType converts JSON values to the input text of a type. It refuses what PostgreSQL would
// change silently.
type scalarType struct {
	// convert gets the contents of a string, with quoted set, or else the JSON text.
	convert   func(c *column, dst, text []byte, quoted bool) ([]byte, error)
	json      bool // convert gets the JSON text of strings too
	verbatim  bool // values and keys are in PostgreSQL's text form
	checked   bool // PostgreSQL accepts everything that convert returns
	canonical bool // equal values have equal text
	bits      int  // of an integer
}

func typeOf(c *column) scalarType {
	t := scalarType{checked: true, canonical: true}
	switch c.Scalar {
	case "text", "varchar", "bpchar", "name", "char":
		t.convert, t.canonical = appendText, c.Scalar != "bpchar" && c.Collate == ""
	case "int2", "int4", "int8":
		t.convert, t.bits = appendInteger, 8*int(c.Scalar[3]-'0')
	case "numeric":
		t.convert, t.canonical, t.checked = appendNumeric, false, !c.round
	case "money":
		t = scalarType{convert: appendMoney}
	case "float4", "float8":
		t.convert, t.canonical = appendFloat, false
	case "bool":
		t.convert = appendBool
	case "uuid":
		t.convert = appendUUID
	case "bytea":
		t.convert = appendBytes
	case "json", "jsonb":
		t.convert, t.canonical, t.json = appendJSON, false, true
	case "timestamptz", "timestamp", "date":
		t.convert = appendTimestamp
	case "time", "timetz", "interval":
		t = scalarType{convert: appendClock}
	case "tstzrange", "tstzmultirange":
		t = rangeOf("timestamptz")
	case "tsrange", "tsmultirange":
		t = rangeOf("timestamp")
	case "daterange", "datemultirange":
		t = rangeOf("date")
	default:
		t = scalarType{convert: appendOther, canonical: c.Scalar == "enum"}
	}
	t.checked = t.checked && !c.Domain && !c.Array
	return t
}

var (
	errNUL     = errors.New("PostgreSQL cannot store the character U+0000; remove it, or use bytea")
	errUnicode = errors.New("the text is not valid Unicode")
	errRange   = errors.New("the value is out of range")
	errRounded = errors.New("the value would be rounded; round it in the function, or set round: true")
)

// maxDimensions is PostgreSQL's limit for arrays.
const maxDimensions = 6

func isNull(value []byte) bool { return value[0] == 'n' }

// appendValue converts a JSON value other than null.
func (c *column) appendValue(dst, value []byte) ([]byte, error) {
	if c.Array && !c.verbatim {
		return c.appendArray(dst, untag(value), 1)
	}
	return c.appendScalar(dst, value)
}

func (c *column) appendScalar(dst, value []byte) ([]byte, error) {
	if !c.json {
		if value = untag(value); value[0] == '"' {
			text, err := unquote(value)
			if err != nil {
				return nil, err
			}
			return c.convert(c, dst, text, true)
		}
	}
	return c.convert(c, dst, value, false)
}

// untag unwraps a value of the TypeScript SDK's richJson.
func untag(value []byte) []byte {
	if value[0] == '{' && bytes.HasPrefix(value, []byte(`{"$weir":`)) {
		var tagged struct{ Value json.RawMessage }
		if json.Unmarshal(value, &tagged) == nil && len(tagged.Value) > 0 {
			return tagged.Value
		}
	}
	return value
}

// unquote returns the contents of a JSON string in valid UTF-8.
func unquote(quoted []byte) ([]byte, error) {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1], nil
	}
	if err := checkEscapes(quoted); err != nil {
		return nil, err
	}
	var text string
	err := json.Unmarshal(quoted, &text)
	return []byte(text), err
}

// checkEscapes finds NUL and unpaired surrogates in valid JSON.
func checkEscapes(text []byte) error {
	for wantLow := false; ; {
		i := bytes.IndexByte(text, '\\')
		code, size := uint64(' '), 2
		if i >= 0 && text[i+1] == 'u' {
			code, _ = strconv.ParseUint(string(text[i+2:i+6]), 16, 16)
			size = 6
		}
		switch {
		case wantLow != (code&0xFC00 == 0xDC00), wantLow && i != 0:
			return errUnicode
		case code == 0:
			return errNUL
		case i < 0:
			return nil
		}
		wantLow, text = code&0xFC00 == 0xD800, text[i+size:]
	}
}

func (c *column) appendArray(dst, value []byte, depth int) (_ []byte, err error) {
	var elements []json.RawMessage
	if json.Unmarshal(value, &elements) != nil {
		return nil, errors.New("expected a JSON array")
	}
	if depth > maxDimensions {
		return nil, fmt.Errorf("expected an array of at most %d dimensions", maxDimensions)
	}
	dst = append(dst, '{')
	var text []byte
	for i, element := range elements {
		if i > 0 {
			dst = append(dst, c.Delimiter...)
		}
		switch {
		case isNull(element):
			dst = append(dst, "NULL"...)
		case c.isDimension(element):
			dst, err = c.appendArray(dst, element, depth+1)
		default:
			text, err = c.appendScalar(text[:0], element)
			dst = appendElement(dst, text)
		}
		if err != nil {
			return nil, fmt.Errorf("element %d: %w", i, err)
		}
	}
	return append(dst, '}'), nil
}

// isDimension reports whether an element of an array is a further dimension, and not a value.
func (c *column) isDimension(element []byte) bool {
	return element[0] == '[' && !c.json && (c.Scalar != "bytea" || bytes.ContainsAny(element[1:], `"n[{`))
}

func appendElement(dst, text []byte) []byte {
	dst = append(dst, '"')
	for _, b := range text {
		if b == '"' || b == '\\' {
			dst = append(dst, '\\')
		}
		dst = append(dst, b)
	}
	return append(dst, '"')
}

func appendVerbatim(_ *column, dst, text []byte, quoted bool) ([]byte, error) {
	if !quoted {
		return nil, errors.New("expected a string, because the egress has values: text; set that in the ingress too")
	}
	return append(dst, text...), nil
}

func appendOther(c *column, dst, text []byte, quoted bool) ([]byte, error) {
	if !quoted && strings.HasSuffix(c.Base, ".hstore") { // other extensions, such as PostGIS, accept JSON
		return nil, errors.New(`expected a string such as "a=>1, b=>2"; use jsonb for an object`)
	}
	if c.Typmod > 0 && (c.Scalar == "bit" && len(text) != c.Typmod || c.Scalar == "varbit" && len(text) > c.Typmod) {
		return nil, fmt.Errorf("%d bits do not fit", len(text))
	}
	return append(dst, text...), nil
}

// typmodOffset is added to the modifiers of character and numeric types.
const typmodOffset = 4

// oneByte matches the text of a "char".
var oneByte = regexp.MustCompile(`^([\x00-\x7F]?|\\[23][0-7][0-7])$`)

func appendText(c *column, dst, text []byte, _ bool) ([]byte, error) {
	limit := c.Typmod - typmodOffset
	if limit > 0 && len(text) > limit && utf8.RuneCount(text) > limit || c.Scalar == "name" && len(text) > 63 || c.Scalar == "char" && !oneByte.Match(text) {
		return nil, fmt.Errorf("a text of %d characters is too long", utf8.RuneCount(text))
	}
	return append(dst, text...), nil
}

func appendJSON(c *column, dst, text []byte, quoted bool) ([]byte, error) {
	if quoted && !json.Valid(text) { // a record's key
		return nil, errors.New("expected JSON")
	}
	if c.Scalar == "json" {
		return append(dst, text...), nil
	}
	return append(dst, text...), checkEscapes(text)
}

func appendBool(_ *column, dst, text []byte, _ bool) ([]byte, error) {
	yes, err := strconv.ParseBool(string(text))
	if err != nil {
		return nil, errors.New("expected true or false")
	}
	return strconv.AppendBool(dst, yes), nil
}

// hexDigits avoids a branch that random digits make unpredictable.
var hexDigits = func() (is [256]bool) {
	for _, b := range "0123456789abcdefABCDEF" {
		is[b] = true
	}
	return is
}()

func appendUUID(_ *column, dst, text []byte, _ bool) ([]byte, error) {
	start, valid := len(dst), true
	for _, b := range bytes.Trim(text, "{}") {
		if b != '-' {
			dst, valid = append(dst, b|0x20), valid && hexDigits[b]
		}
	}
	if !valid || len(dst)-start != 32 {
		return nil, errors.New("expected a UUID")
	}
	return dst, nil
}

// appendBytes accepts what the SDKs make of bytes: base64 in Go, an array in Rust, and an object
// with the indexes as names in TypeScript.
func appendBytes(_ *column, dst, text []byte, quoted bool) (_ []byte, err error) {
	var data []byte
	valid := true
	switch {
	case quoted && bytes.HasPrefix(text, []byte(`\x`)):
		data, err = hex.AppendDecode(nil, text[2:])
	case quoted:
		data, err = base64.StdEncoding.Strict().AppendDecode(nil, text)
	case text[0] == '[':
		valid, err = !bytes.Contains(text, []byte("null")), json.Unmarshal(text, &data)
	default:
		valid = values.EachField(text, func(name, value []byte) bool {
			b, err := strconv.ParseUint(string(value), 10, 8)
			data = append(data, byte(b))
			return err == nil && string(name[1:len(name)-1]) == strconv.Itoa(len(data)-1)
		})
	}
	if err != nil || !valid {
		return nil, errors.New(`expected padded base64, \x and hexadecimal digits, or an array of bytes`)
	}
	return hex.AppendEncode(append(dst, `\x`...), data), nil
}
