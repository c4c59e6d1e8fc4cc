package expr

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

var errSpelledAlike = errors.New("they are not equal; write string(a) == string(b) to match both forms, or type(a) == type(b) && a == b to tell them apart")

// equal is CEL's equality, except that it compares all digits, and that "200" == 200 is an error.
// Otherwise nothing would report that a filter drops the very records that it is meant to keep.
func equal(work *budget, a, b ref.Val) ref.Val {
	work.spend(elementWork + min(scalarWork(a), scalarWork(b)))
	if types.IsError(b) {
		return b
	}
	switch a := a.(type) {
	case traits.Lister, traits.Mapper:
		return equalElements(work, a, b)
	case *types.Optional:
		if b, ok := b.(*types.Optional); ok && a.HasValue() && b.HasValue() {
			return equal(work, a.GetValue(), b.GetValue())
		}
	case types.String:
		return equalText(a, b)
	}
	if text, ok := b.(types.String); ok {
		return equalText(text, a)
	}
	if !isExact(a) && !isExact(b) {
		return types.Equal(a, b)
	}
	work.spend(scalarWork(a) + scalarWork(b))
	x, aNumber := toFloat(a)
	y, bNumber := toFloat(b)
	switch p, q := toRat(a), toRat(b); {
	case !aNumber || !bNumber || x != y:
		return types.False
	case p != nil && q != nil:
		return types.Bool(p.Cmp(q) == 0)
	case math.Abs(x) >= maxExact && (differs(p, x) || differs(q, x)):
		return types.NewErr("the double %g is too imprecise for this comparison; compare the digits, as in string(value.id) == \"123\"", x)
	}
	return types.True
}

// differs reports whether r is known, and is not the number that f prints as.
func differs(r *big.Rat, f float64) bool { return r != nil && rounded(r.FloatString(0), f) }

func equalElements(work *budget, a, b ref.Val) ref.Val {
	if a.Type().TypeName() != b.Type().TypeName() || elements(a) != elements(b) {
		return types.False
	}
	work.spend(elementWork * elements(a))
	var result ref.Val = types.True
	for i, it := types.Int(0), a.(traits.Iterable).Iterator(); it.HasNext() == types.True; i++ {
		var x, y ref.Val = it.Next(), nil
		if m, ok := b.(traits.Mapper); ok {
			work.spend(scalarWork(x))
			if y, ok = m.Find(x); !ok {
				return types.False
			}
			x = a.(traits.Mapper).Get(x)
		} else {
			y = b.(traits.Lister).Get(i)
		}
		if same := equal(work, x, y); same == types.False {
			return same
		} else if same != types.True {
			result = same
		}
	}
	return result
}

func equalText(text types.String, v ref.Val) ref.Val {
	const maxNumberText = 64
	if n, ok := v.(exact); ok && nonFinite(n.digits) { // JSON has these as strings
		return types.Bool(n.digits == string(text))
	}
	if f, ok := toFloat(v); ok && len(text) <= maxNumberText {
		if parsed, err := strconv.ParseFloat(strings.TrimSpace(string(text)), 64); err == nil && parsed == f {
			return types.WrapErr(fmt.Errorf("%q is text and %v is a number, so %w", string(text), fromCEL(v), errSpelledAlike))
		}
	}
	if b, ok := v.(types.Bool); ok && strings.EqualFold(string(text), strconv.FormatBool(bool(b))) {
		return types.WrapErr(fmt.Errorf("the text %q is compared with a bool, so %w", string(text), errSpelledAlike))
	}
	return text.Equal(v)
}

// textAndNumber returns an error if the operands are a string and a number, and otherwise nil.
func textAndNumber(a, b ref.Val) ref.Val {
	if b.Type() == types.StringType {
		a, b = b, a
	}
	if _, number := toFloat(b); !number || a.Type() != types.StringType {
		return nil
	}
	return types.NewErr("%v is text, but %v is a number; convert one with int(), double() or string(), or declare a CSV column under columns", fromCEL(a), fromCEL(b))
}

// contains implements the operator in. It returns nil if cel-go's rules apply.
func contains(work *budget, container, element ref.Val) ref.Val {
	list, ok := container.(traits.Lister)
	if !ok {
		return nil
	}
	var result ref.Val = types.False
	for it := list.Iterator(); result != types.True && it.HasNext() == types.True; {
		if same := equal(work, element, it.Next()); same != types.False {
			result = same
		}
	}
	return result
}

// ordered implements <, <=, > and >=. It returns nil if cel-go's rules apply.
func ordered(operator string, a, b ref.Val) ref.Val {
	if !isExact(a) && !isExact(b) {
		return textAndNumber(a, b)
	}
	p, q := toRat(a), toRat(b)
	if p == nil || q == nil {
		return textAndNumber(a, b)
	}
	switch p.Cmp(q) {
	case -1:
		return types.Bool(operator == operators.Less || operator == operators.LessEquals)
	case 1:
		return types.Bool(operator == operators.Greater || operator == operators.GreaterEquals)
	}
	return types.Bool(operator == operators.LessEquals || operator == operators.GreaterEquals)
}
