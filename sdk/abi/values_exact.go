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

// IsFloat reports whether f, a float of that many bits, stands for the JSON number that it was
// parsed from. That is so if f is written with the same digits. A float64 also stands for a short
// fraction, such as the average 3.3333333333333333, whose last digits it may change. The limit on
// its size keeps that change below 1e-9, away from the digits of amounts and IDs.
func IsFloat(f float64, bits int, number string) bool {
	const minNormal, maxSize, maxDigits = 0x1p-1022, 1e6, 17
	var buffer [32]byte
	size := math.Abs(f)
	short := bits == 64 && size >= minNormal && size < maxSize && len(appendDigits(buffer[:0], number)) <= maxDigits
	return short || hasDigits(f, -1, bits, number)
}

// FitsFloat is like [IsFloat], but also accepts a decimal that spells f with more digits than
// necessary, such as 0.100000000000000006.
func FitsFloat(f float64, bits int, number string) bool {
	const maxDigits = 100
	if IsFloat(f, bits, number) {
		return true
	}
	var buffer [32]byte
	n := len(appendDigits(buffer[:0], number))
	return strings.ContainsAny(number, ".eE") && n <= maxDigits && hasDigits(f, n-1, bits, number)
}

// UntypedKeepsText reports whether an interface holds a JSON number as text in edition 2, instead of
// as the float64 f. That includes all large integers, so that IDs of one length have one type.
func UntypedKeepsText(f float64, number string) bool {
	return math.Abs(f) >= 1<<53 && !strings.ContainsAny(number, ".eE") || !IsFloat(f, 64, number)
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
