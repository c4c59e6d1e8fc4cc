package expr

import (
	"errors"
	"math"
	"regexp"
	"time"

	"cel.dev/cel-go/common/functions"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"

	"github.com/weir-run/weir/internal/base/regexcost"
)

// maxKeptPattern limits the instructions that repeats may add to a pattern that stays in memory.
const maxKeptPattern = 1024

// callSite is one call of a function or operator in an expression.
type callSite struct {
	function string
	binding  *functions.Overload // cel-go's implementation
	budget   *budget
	lenient  *bool // nil on the fast path, which makes no comparisons here

	literal     bool           // the pattern of matches is a constant
	pattern     *regexp.Regexp // compiled on first use
	patternCost regexcost.Cost
}

// intercept routes the calls of a program through callSite.
func (l *language) intercept(b *budget, lenient *bool) interpreter.InterpretableDecoratorV2 {
	return func(step interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
		call, ok := step.(interpreter.InterpretableCall)
		if !ok {
			return step, nil
		}
		name := call.Function()
		site := &callSite{function: name, binding: l.bindings[name], budget: b, lenient: lenient}
		switch name {
		case operators.NotStrictlyFalse, "or", "orValue", "dyn", "optional.none", "optional.of", "optional.ofNonZeroValue":
			return step, nil // constant work, and they must not convert their arguments
		case overloads.Matches:
			_, site.literal = call.Args()[1].(interpreter.InterpretableConst)
			name = "@matches" // or the optimizer would replace the call
		}
		return interpreter.NewCall(call.ID(), name, "", call.Args(), site.call), nil
	}
}

func (c *callSite) call(args ...ref.Val) ref.Val {
	c.budget.charge(c.function, args)
	if result := c.override(args); result != nil {
		return result
	}
	for i, arg := range args {
		if n, ok := arg.(exact); ok {
			args[i] = n.standard()
		}
	}
	switch b := c.binding; {
	case b == nil || b.OperandTrait != 0 && !args[0].Type().HasTrait(b.OperandTrait):
	case len(args) == 1 && b.Unary != nil:
		return b.Unary(args[0])
	case len(args) == 2 && b.Binary != nil:
		return b.Binary(args[0], args[1])
	case b.Function != nil:
		return b.Function(args...)
	}
	return types.NewErr("no such overload: %s on %s", c.function, args[0].Type().TypeName())
}

// override returns nil if cel-go's implementation applies.
func (c *callSite) override(args []ref.Val) ref.Val {
	switch c.function {
	case operators.Add, operators.Subtract, operators.Multiply, operators.Divide, operators.Modulo:
		return calculate(c.function, args[0], args[1])
	case operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals:
		return ordered(c.function, args[0], args[1])
	case operators.Equals, operators.NotEquals:
		result := c.relax(equal(c.budget, args[0], args[1]))
		if same, ok := result.(types.Bool); ok && c.function == operators.NotEquals {
			return !same
		}
		return result
	case operators.In:
		return c.relax(contains(c.budget, args[1], args[0]))
	case "hasValue":
		if len(args) == 2 {
			return c.relax(equal(c.budget, args[0], types.OptionalOf(args[1])))
		}
	case overloads.Matches:
		return c.matches(args)
	case overloads.TypeConvertTimestamp:
		return toTimestamp(args[0])
	case "format":
		args[1] = printable(args[1], floatClause.MatchString(textAt(args, 0)))
	case keyFunction:
		return mapKey(args[0])
	}
	if n, ok := args[0].(exact); ok {
		return n.apply(c.function)
	}
	return nil
}

// relax applies Scope.Lenient to the result of a test for equality.
func (c *callSite) relax(result ref.Val) ref.Val {
	if err, failed := result.(*types.Err); failed && *c.lenient && errors.Is(err, errSpelledAlike) {
		return types.False
	}
	return result
}

func (c *callSite) matches(args []ref.Val) ref.Val {
	if args[0].Type() != types.StringType || args[1].Type() != types.StringType {
		return nil
	}
	input, source := textAt(args, 0), textAt(args, 1)
	pattern, cost := c.pattern, c.patternCost
	if pattern == nil {
		var err error
		if cost, err = regexcost.Of(source); err != nil {
			c.budget.spend(regexcost.Max * compileWork)
			return types.WrapErr(err)
		}
		c.budget.spend(cost.Compile * compileWork)
		if pattern, err = regexp.Compile(source); err != nil {
			return types.WrapErr(err)
		}
		if c.literal && cost.Compile <= maxKeptPattern+len(source) {
			c.pattern, c.patternCost = pattern, cost
		}
	}
	c.budget.spend(len(input) * cost.PerByte)
	return types.Bool(pattern.MatchString(input))
}

// toTimestamp adds fractional seconds, and the forms that eventTime accepts.
func toTimestamp(v ref.Val) ref.Val {
	if s, ok := v.(types.String); ok && types.IsError(s.ConvertToType(types.TimestampType)) {
		if t, ok := parseISO(string(s)); ok {
			return types.Timestamp{Time: t}
		}
	}
	if f, _ := toFloat(v); v.Type() == types.DoubleType && f >= 0 && f < year10000/1000 {
		return types.Timestamp{Time: time.UnixMicro(int64(math.Round(f * 1e6))).UTC()}
	}
	return nil
}

// mapKey converts the key of a map, or an index.
func mapKey(v ref.Val) ref.Val {
	switch key := v.(type) {
	case exact:
		if v = key.standard(); v.Type() == types.DoubleType {
			return types.NewErr("%.80s cannot be an index or the key of a map; convert it with string()", key.digits)
		}
	case traits.Iterable, *types.Optional:
		return types.NewErr("a %s cannot be an index or the key of a map", v.Type().TypeName())
	}
	return v
}

var floatClause = regexp.MustCompile(`%[.fe]`)

// printable converts the arguments of format. Only a clause for doubles may round a fraction.
func printable(v ref.Val, mayRound bool) ref.Val {
	switch v := v.(type) {
	case exact:
		if n := v.standard(); n.Type() != types.DoubleType || mayRound && v.double {
			return n
		}
		return types.String(v.digits)
	case traits.Lister:
		var list []ref.Val
		for it := v.Iterator(); it.HasNext() == types.True; {
			list = append(list, printable(it.Next(), mayRound))
		}
		return types.NewRefValList(types.DefaultTypeAdapter, list)
	case traits.Mapper:
		entries := map[ref.Val]ref.Val{}
		for it := v.Iterator(); it.HasNext() == types.True; {
			key := it.Next()
			entries[key] = printable(v.Get(key), false)
		}
		return types.NewRefValMap(types.DefaultTypeAdapter, entries)
	}
	return v
}
