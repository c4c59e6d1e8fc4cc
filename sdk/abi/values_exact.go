package abi

import (
	"math"
	"strconv"
	"strings"
)

// Offsets in the check block, through which the host reports conversions that may change a value.
const (
	CheckMarks      = 0 // the host adds 1 for each such conversion
	CheckNumberType = 8 // the type descriptor for an [UntypedKeepsText] number in an interface, or 0
)

// LayoutUnchecked is the flag of a layout that omits part of its type, so that the host marks every
// conversion.
const LayoutUnchecked = 4

// PrintsAs reports whether f, a float of that many bits, is written with the digits of the JSON
// number that it was parsed from.
func PrintsAs(f float64, bits int, number string) bool { return hasDigits(f, -1, bits, number) }

// FitsFloat is like [PrintsAs], but also accepts a decimal that spells f with more digits than
// necessary, such as 0.10000000000000001.
func FitsFloat(f float64, bits int, number string) bool {
	const maxDigits = 100
	if PrintsAs(f, bits, number) {
		return true
	}
	var buffer [32]byte
	n := len(appendDigits(buffer[:0], number))
	return strings.ContainsAny(number, ".eE") && n <= maxDigits && hasDigits(f, n-1, bits, number)
}

// UntypedKeepsText reports whether an interface holds a JSON number as text in edition 2, instead of
// as the float64 f. That includes all large integers, so that IDs of one length have one type.
func UntypedKeepsText(f float64, number string) bool {
	return math.Abs(f) >= 1<<53 && !strings.ContainsAny(number, ".eE") || !PrintsAs(f, 64, number)
}

func hasDigits(f float64, precision, bits int, number string) bool {
	var printed, got, want [32]byte
	text := strconv.AppendFloat(printed[:0], f, 'e', precision, bits)
	return string(appendDigits(got[:0], string(text))) == string(appendDigits(want[:0], number))
}

// appendDigits appends the significant digits of a number to an empty buffer.
func appendDigits(b []byte, number string) []byte {
	significant := 0
	for i := 0; i < len(number) && number[i]|0x20 != 'e'; i++ {
		if c := number[i]; c > '0' {
			b = append(b, c)
			significant = len(b)
		} else if c == '0' && significant > 0 {
			b = append(b, c)
		}
	}
	return b[:significant]
}
