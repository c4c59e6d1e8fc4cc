package cdc

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strings"
)

// encoder appends the JSON for a value in PostgreSQL's text form, under sessionSettings.
type encoder func(b, text []byte) []byte

// encoders has the built-in types that are not plain strings.
var encoders = map[string]encoder{
	"bool": appendBool, "bytea": appendBytes, "json": appendJSON, "jsonb": appendJSON,
	"int2": appendJSON, "int4": appendJSON, "int8": appendJSON, "oid": appendJSON,
	"float4": appendNumber, "float8": appendNumber, "numeric": appendNumber,
	"date": appendTime, "timestamp": appendTime, "timestamptz": appendTime,
}

// typeCache maps the OIDs of types to their encoders.
type typeCache map[uint32]encoder

// encoder treats a type that has been dropped as text.
func (c typeCache) encoder(ctx context.Context, db conn, oid uint32) (encoder, error) {
	if known := c[oid]; known != nil {
		return known, nil
	}
	var t struct {
		BuiltIn, Delimiter string
		Base, Element      uint32
	}
	err := db.get(ctx, &t, `SELECT json_build_object('builtIn', CASE WHEN t.typnamespace = 'pg_catalog'::regnamespace THEN t.typname END,
		'base', t.typbasetype::int8, 'element', e.oid::int8, 'delimiter', e.typdelim)
		FROM pg_type t LEFT JOIN pg_type e ON e.oid = t.typelem AND e.typarray = t.oid WHERE t.oid = $1`, fmt.Sprint(oid))
	encode := encoders[t.BuiltIn]
	switch {
	case t.Base != 0:
		encode, err = c.encoder(ctx, db, t.Base)
	case t.Element != 0 && t.Delimiter != "":
		encode, err = c.encoder(ctx, db, t.Element)
		encode = arrayOf(encode, t.Delimiter[0])
	case encode == nil:
		encode = appendString
	}
	if err == nil {
		c[oid] = encode
	}
	return encode, err
}

func appendJSON(b, text []byte) []byte { return append(b, text...) }

func appendBool(b, text []byte) []byte {
	if string(text) == "t" {
		return append(b, "true"...)
	}
	return append(b, "false"...)
}

func appendNumber(b, text []byte) []byte {
	if len(text) == 0 || text[len(text)-1] > '9' { // NaN or Infinity
		return appendString(b, text)
	}
	return append(b, text...)
}

func appendBytes(b, text []byte) []byte {
	data, _ := hex.AppendDecode(nil, bytes.TrimPrefix(text, []byte(`\x`))) // bytea_output is hex
	return append(base64.StdEncoding.AppendEncode(append(b, '"'), data), '"')
}

// appendTime writes RFC 3339, except for infinity and years outside 1 to 9999.
func appendTime(b, text []byte) []byte {
	const dateBytes = len("2006-01-02")
	if len(text) < dateBytes || text[4] != '-' || bytes.HasSuffix(text, []byte("BC")) {
		return appendString(b, text)
	}
	b = append(append(append(b, '"'), text[:dateBytes]...), 'T')
	if len(text) == dateBytes {
		return append(b, `00:00:00Z"`...)
	}
	return append(append(b, bytes.TrimSuffix(text[dateBytes+1:], []byte("+00"))...), 'Z', '"')
}

func appendString(b, text []byte) []byte {
	b = append(b, '"')
	start := 0
	for i, c := range text {
		if c >= ' ' && c != '"' && c != '\\' {
			continue
		}
		b, start = append(b, text[start:i]...), i+1
		if short := strings.IndexByte("\"\\\b\f\n\r\t", c); short >= 0 {
			b = append(b, '\\', `"\bfnrt`[short])
		} else {
			b = hex.AppendEncode(append(b, `\u00`...), text[i:i+1])
		}
	}
	return append(append(b, text[start:]...), '"')
}

// arrayOf encodes arrays of any dimension, without their lower bounds.
func arrayOf(element encoder, delimiter byte) encoder {
	return func(b, text []byte) []byte {
		var unquoted []byte
		for i := max(bytes.IndexByte(text, '{'), 0); i < len(text); i++ {
			switch text[i] {
			case '{':
				b = append(b, '[')
			case '}':
				b = append(b, ']')
			case delimiter:
				b = append(b, ',')
			case '"':
				unquoted = unquoted[:0]
				for i++; i < len(text)-1 && text[i] != '"'; i++ {
					if text[i] == '\\' {
						i++
					}
					unquoted = append(unquoted, text[i])
				}
				b = element(b, unquoted)
			default:
				start := i
				for i+1 < len(text) && text[i+1] != delimiter && text[i+1] != '}' {
					i++
				}
				if word := text[start : i+1]; string(word) == "NULL" {
					b = append(b, "null"...)
				} else {
					b = element(b, word)
				}
			}
		}
		return b
	}
}
