package postgresio

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// The digits that an unconstrained numeric can have before and after the point.
const (
	maxWholeDigits    = 131072
	maxFractionDigits = 16383
)

var errNumber = errors.New("expected a number")

// decimal is the magnitude digits × 10^exponent. digits has no zero at either end.
type decimal struct {
	digits   []byte
	exponent int
}

// parseDecimal uses buffer for the digits.
func parseDecimal(buffer, text []byte) (d decimal, ok bool) {
	point := false
	for i, b := range text {
		if b|0x20 == 'e' {
			exponent, err := strconv.ParseInt(string(text[i+1:]), 10, 24)
			d.exponent, ok = d.exponent+int(exponent), ok && err == nil
			break
		}
		switch {
		case b-'0' < 10:
			if buffer, ok = append(buffer, b), true; point {
				d.exponent--
			}
		case b == '.' && !point:
			point = true
		case i > 0 || b != '-' && b != '+':
			return d, false
		}
	}
	trimmed := bytes.TrimRight(buffer, "0")
	if len(trimmed) == 0 {
		return decimal{}, ok
	}
	return decimal{bytes.TrimLeft(trimmed, "0"), d.exponent + len(buffer) - len(trimmed)}, ok
}

func nonFinite(text []byte) bool {
	return string(text) == "NaN" || string(text) == "Infinity" || string(text) == "-Infinity"
}

func appendInteger(c *column, dst, text []byte, _ bool) ([]byte, error) {
	n, err := strconv.ParseInt(string(text), 10, c.bits)
	if err == nil && text[0] > '0' {
		return append(dst, text...), nil
	}
	if err != nil { // 1.0 and 1e3 are whole numbers too
		d, ok := parseDecimal(nil, text)
		if !ok || d.exponent < 0 {
			return nil, errors.New("expected a whole number")
		}
		whole := "0" + string(d.digits) + string(bytes.Repeat([]byte("0"), min(d.exponent, 20)))
		if text[0] == '-' {
			whole = "-" + whole
		}
		if n, err = strconv.ParseInt(whole, 10, c.bits); err != nil {
			return nil, errRange
		}
	}
	return strconv.AppendInt(dst, n, 10), nil
}

func appendNumeric(c *column, dst, text []byte, _ bool) ([]byte, error) {
	whole, scale := maxWholeDigits, maxFractionDigits
	if modifier := c.Typmod - typmodOffset; modifier >= 0 {
		scale = (modifier&0x7FF ^ 0x400) - 0x400 // 11 bits with a sign
		whole = modifier>>16 - scale
	}
	switch d, ok := parseDecimal(make([]byte, 0, 40), text); {
	case !ok && (!nonFinite(text) || c.Typmod >= 0 && text[0] != 'N'):
		return nil, errNumber
	case len(d.digits) == 0:
	case len(d.digits)+d.exponent > whole:
		return nil, errRange
	case -d.exponent > scale && (!c.round || c.keyPosition > 0):
		return nil, errRounded
	}
	return append(dst, text...), nil
}

var (
	moneyParts = regexp.MustCompile(`^(\D*)(\d(?:.*\d)?)(\D*)$`)
	digit      = regexp.MustCompile(`\d`)
)

// appendMoney accepts a number, or exactly the text that the database prints, which the ingress sends.
// PostgreSQL itself would misread the separators of another locale.
func appendMoney(c *column, dst, text []byte, quoted bool) ([]byte, error) {
	number, err := appendNumeric(c, dst, text, quoted)
	if !errors.Is(err, errNumber) {
		return number, err
	}
	layout := func(amount string) []string {
		return moneyParts.FindStringSubmatch(digit.ReplaceAllString(amount, "0"))
	}
	got, digits, scale := layout(string(text)), bytes.Join(digit.FindAll(text, -1), nil), (c.Typmod-typmodOffset)&0xFFFF
	for i, sign := range []string{"", "-"} {
		want := layout(c.MoneySamples[i])
		if got != nil && len(digits) > scale && got[1] == want[1] && strings.HasSuffix(want[2], got[2]) && got[3] == want[3] {
			return fmt.Appendf(dst, "%s%se-%d", sign, digits, scale), nil
		}
	}
	return nil, fmt.Errorf("%w, or an amount in the format of the database's lc_monetary", err)
}

// appendFloat accepts a number if the nearest float has all of its digits.
func appendFloat(c *column, dst, text []byte, _ bool) ([]byte, error) {
	if nonFinite(text) {
		return append(dst, text...), nil
	}
	d, ok := parseDecimal(make([]byte, 0, 40), text)
	if !ok {
		return nil, errNumber
	}
	bits := 8 * int(c.Scalar[5]-'0')
	f, err := strconv.ParseFloat(string(text), bits)
	if err != nil || f == 0 && len(d.digits) > 0 {
		return nil, errRange
	}
	for _, precision := range []int{-1, len(d.digits) - 1} {
		stored, _ := parseDecimal(make([]byte, 0, 40), strconv.AppendFloat(make([]byte, 0, 40), f, 'e', precision, bits))
		if c.round || bytes.Equal(stored.digits, d.digits) {
			return append(dst, text...), nil
		}
	}
	return nil, errRounded
}
