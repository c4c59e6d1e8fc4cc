package fileio

import (
	"cmp"
	"errors"
	"regexp"
	"strings"
)

var (
	ambiguousNumber = regexp.MustCompile(`^[1-9]\d{0,2}[.,]\d{3}$`)
	groupedDigits   = regexp.MustCompile(`^[1-9]\d{0,2}([.,'’\p{Zs}]\d{2,3})*[.,'’\p{Zs}]\d{3}$`)
	errNumber       = errors.New("is not a number; check decimal, and remove units and currency signs")
)

func digits(s string) bool { return !strings.ContainsFunc(s, notDigit) }

func notDigit(r rune) bool { return r < '0' || r > '9' }

// parseNumber converts a lower-case cell to a JSON number without rounding it.
func parseNumber(text, decimal string) (string, error) {
	sign, text := cutSign(leadingMinus(text))
	mantissa, exponent, scientific := strings.Cut(text, "e")
	whole, fraction, _ := strings.Cut(mantissa, decimal)
	if !digits(whole) && groupedDigits.MatchString(whole) {
		whole = strings.Join(strings.FieldsFunc(whole, notDigit), "")
	}
	exponentSign, exponent := cutSign(exponent)
	if len(whole)+len(fraction) == 0 || !digits(whole) || !digits(fraction) || !digits(exponent) || scientific && exponent == "" {
		return "", errNumber
	}
	number := sign + cmp.Or(strings.TrimLeft(whole, "0"), "0")
	if fraction = strings.TrimRight(fraction, "0"); fraction != "" { // 3.00 must fit an integer field
		number += "." + fraction
	}
	if scientific {
		number += "e" + exponentSign + exponent
	}
	return number, nil
}

// leadingMinus rewrites the negative numbers of accounting formats: (12) and 12-.
func leadingMinus(text string) string {
	if strings.HasPrefix(text, "(") && strings.HasSuffix(text, ")") {
		return "-" + text[1:len(text)-1]
	}
	if number, ok := strings.CutSuffix(text, "-"); ok {
		return "-" + number
	}
	return text
}

func cutSign(text string) (sign, rest string) {
	for _, minus := range []string{"-", "−"} {
		if rest, ok := strings.CutPrefix(text, minus); ok {
			return "-", rest
		}
	}
	return "", strings.TrimPrefix(text, "+")
}

// guessDecimal returns the last separator, unless that repeats and so must group thousands.
func guessDecimal(number string) string {
	if strings.Count(number, ".") > 1 || strings.Count(number, ",") == 1 && strings.Index(number, ",") > strings.Index(number, ".") {
		return ","
	}
	return "."
}
