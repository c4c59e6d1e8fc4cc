package expr

import (
	"math"
	"math/big"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// maxDigits limits the text of a number, because math/big takes quadratic time to parse it.
const maxDigits = 4096

var arithmeticOperators = []string{operators.Add, operators.Subtract, operators.Multiply, operators.Divide, operators.Modulo}

// exact is a number that keeps its digits: an integer beyond 64 bits, a decimal that a double would
// round, or a whole number that a schema declares as a double. cel-go's functions do not know this
// type, so callSite converts it.
type exact struct {
	types.Double // the nearest
	digits       string
	double       bool // its type in CEL is double instead of int
}

func newExact(digits string, double bool) exact {
	f, _ := strconv.ParseFloat(digits, 64) // infinite if out of range
	if digits == "-0" {
		digits = "0"
	}
	return exact{types.Double(f), digits, double}
}

// parseNumber converts a JSON number.
func parseNumber(s string, t *Type) ref.Val {
	if len(s) > maxDigits {
		return types.NewErr("a number has %d digits; the limit is %d", len(s), maxDigits)
	}
	if whole, marked := strings.CutSuffix(s, ".0"); marked && t == Marked {
		return newExact(whole, true)
	}
	if isInteger(s) {
		return wholeNumber(s, t.double())
	}
	if f, _ := strconv.ParseFloat(s, 64); t == Rounded || !rounded(s, f) {
		return types.Double(f)
	}
	if !strings.ContainsAny(s, "eE") {
		s = strings.TrimSuffix(strings.TrimRight(s, "0"), ".")
	}
	return newExact(s, true)
}

func wholeNumber(s string, double bool) ref.Val {
	if double {
		return newExact(s, true)
	}
	if n, err := strconv.ParseInt(s, 10, 64); err == nil {
		return types.Int(n)
	}
	if n, err := strconv.ParseUint(s, 10, 64); err == nil {
		return types.Uint(n)
	}
	return newExact(s, false)
}

func isInteger(s string) bool {
	s = strings.TrimPrefix(s, "-")
	return s != "" && strings.Trim(s, "0123456789") == ""
}

func nonFinite(s string) bool { return s == "NaN" || s == "Infinity" || s == "-Infinity" }

// rounded reports whether the JSON number s has other digits than f, the double nearest to it.
func rounded(s string, f float64) bool {
	if len(s) <= 16 && math.Abs(f) > 1e-300 && math.Abs(f) < 1e300 {
		return false
	}
	var shortest, a, b [32]byte
	return len(s) > maxDigits || significant(a[:0], s) != significant(b[:0], view(strconv.AppendFloat(shortest[:0], f, 'e', -1, 64)))
}

func significant(buffer []byte, s string) string {
	for i := 0; i < len(s) && s[i] != 'e' && s[i] != 'E'; i++ {
		if s[i] >= '0' {
			buffer = append(buffer, s[i])
		}
	}
	return strings.Trim(view(buffer), "0")
}

// Type implements ref.Val.
func (n exact) Type() ref.Type {
	if n.double {
		return types.DoubleType
	}
	return types.IntType
}

func (n exact) whole() bool { return isInteger(n.digits) }

// standard returns an int or a uint if one can hold n, and otherwise the nearest double.
func (n exact) standard() ref.Val {
	v := wholeNumber(n.digits, false)
	if _, inexact := v.(exact); inexact {
		return n.Double
	}
	return v
}

// apply evaluates the unary functions for which standard would lose something. It returns nil for
// the others.
func (n exact) apply(function string) ref.Val {
	switch function {
	case "string":
		return types.String(n.digits)
	case "type":
		return n.Type().(ref.Val)
	case operators.Negate:
		return newExact(strings.TrimPrefix("-"+n.digits, "--"), n.double)
	case "int", "uint":
		r := toRat(n)
		if r == nil {
			return nil
		}
		whole := wholeNumber(new(big.Int).Quo(r.Num(), r.Denom()).String(), false)
		if function == "uint" {
			return whole.ConvertToType(types.UintType)
		}
		return whole
	}
	return nil
}

func toFloat(v ref.Val) (f float64, ok bool) {
	switch v := v.(type) {
	case types.Int:
		return float64(v), true
	case types.Uint:
		return float64(v), true
	case types.Double:
		return float64(v), true
	case exact:
		return float64(v.Double), true
	}
	return 0, false
}

// toRat returns nil unless all digits of v are known, and its exponent is within a double's range.
func toRat(v ref.Val) (r *big.Rat) {
	switch v := v.(type) {
	case types.Int:
		return big.NewRat(int64(v), 1)
	case types.Uint:
		return new(big.Rat).SetUint64(uint64(v))
	case exact:
		if v.whole() || v.Double != 0 && !math.IsInf(float64(v.Double), 0) {
			r, _ = new(big.Rat).SetString(v.digits)
		}
	}
	return r
}

func isExact(v ref.Val) bool { _, ok := v.(exact); return ok }

// calculate applies an operator to numbers of any types. It returns nil if cel-go's rules apply.
func calculate(operator string, a, b ref.Val) ref.Val {
	x, aNumber := toFloat(a)
	y, bNumber := toFloat(b)
	if !aNumber || !bNumber {
		return textAndNumber(a, b)
	}
	double := a.Type() == types.DoubleType || b.Type() == types.DoubleType
	if !double && a.Type() == b.Type() && !isExact(a) && !isExact(b) {
		return nil
	}
	byZero := y == 0 && (operator == operators.Divide || operator == operators.Modulo)
	if byZero && !double {
		return types.NewErr("division by zero")
	}
	p, q := toRat(a), toRat(b)
	if byZero || p == nil || q == nil || !p.IsInt() || !q.IsInt() {
		return types.Double(calculateFloat(operator, x, y))
	}
	n := new(big.Int)
	switch operator {
	case operators.Add:
		n.Add(p.Num(), q.Num())
	case operators.Subtract:
		n.Sub(p.Num(), q.Num())
	case operators.Multiply:
		n.Mul(p.Num(), q.Num())
	case operators.Modulo:
		n.Rem(p.Num(), q.Num())
	default:
		switch _, rest := n.QuoRem(p.Num(), q.Num(), new(big.Int)); {
		case !double || rest.Sign() == 0:
		case math.Abs(x) < maxExact || n.Sign() == 0:
			return types.Double(x / y)
		default: // int(value.id / 10) must not round the ID
			return parseNumber(p.Quo(p, q).FloatString(20), nil)
		}
	}
	return parseNumber(n.String(), &Type{Double: double})
}

func calculateFloat(operator string, x, y float64) float64 {
	switch operator {
	case operators.Add:
		return x + y
	case operators.Subtract:
		return x - y
	case operators.Multiply:
		return x * y
	case operators.Divide:
		return x / y
	}
	return math.Mod(x, y)
}
