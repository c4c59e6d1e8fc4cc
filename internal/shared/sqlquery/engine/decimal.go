package engine

import (
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

// maxDecimalBytes and the 3 digits of an exponent bound numbers, which SQLite's heap limit does not see.
const maxDecimalBytes = 2000

var decimalSyntax = regexp.MustCompile(`^[+-]?\d*(?:\.(\d*))?(?:[eE]([+-]?\d{1,3}))?$`)

// decimal is an exact number. The zero value is 0.
type decimal struct {
	value big.Rat
	scale int // digits after the point
}

func parseDecimal(text string) (*decimal, error) {
	if len(text) > maxDecimalBytes {
		return nil, fmt.Errorf("a number has %d characters; the limit is %d", len(text), maxDecimalBytes)
	}
	d, parts := new(decimal), decimalSyntax.FindStringSubmatch(strings.TrimSpace(text))
	valid := parts != nil
	if valid {
		_, valid = d.value.SetString(parts[0])
	}
	if !valid {
		return nil, fmt.Errorf("%.40q is not a number such as -1234.50\nexclude it with WHERE or nullif, or convert it with replace", text)
	}
	exponent, _ := strconv.Atoi(parts[2]) // 0 if it is absent
	d.scale = max(len(parts[1])-exponent, 0)
	return d, nil
}

func (d *decimal) String() string { return d.value.FloatString(d.scale) }

func (d *decimal) add(x *decimal) *decimal {
	d.value.Add(&d.value, &x.value)
	d.scale = max(d.scale, x.scale)
	return d
}

func (d *decimal) subtract(x *decimal) *decimal {
	d.value.Sub(&d.value, &x.value)
	d.scale = max(d.scale, x.scale)
	return d
}

func (d *decimal) multiply(x *decimal) *decimal {
	d.value.Mul(&d.value, &x.value)
	d.scale += x.scale
	return d
}

// compareDecimals orders numbers by value, before all other text. A collation cannot fail.
func compareDecimals(a, b string) int {
	x, errX := parseDecimal(a)
	y, errY := parseDecimal(b)
	switch {
	case errX != nil && errY != nil:
		return strings.Compare(a, b)
	case errX != nil:
		return 1
	case errY != nil:
		return -1
	}
	return x.value.Cmp(&y.value)
}
