package expr

import (
	"fmt"
	"slices"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/functions"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/ext"

	"github.com/weir-run/weir/internal/base/regexcost"
)

const (
	maxSourceBytes = 4096
	// maxNodes applies after the expansion of macros.
	maxNodes = 2 * maxSourceBytes
	// maxTypeDepth is a limit because the type checker takes cubic time in the depth of a type.
	maxTypeDepth = 16
)

// The functions that guard inserts. Each returns its argument as dyn.
const (
	rangeFunction = "@range"
	keyFunction   = "@key"
)

// language holds the declarations and implementations of all functions. It is immutable.
type language struct {
	*cel.Env
	bindings map[string]*functions.Overload
}

var environment = sync.OnceValues(func() (*language, error) {
	return newLanguage(cel.Variable("value", cel.DynType), cel.Variable("key", cel.StringType),
		cel.Variable("headers", cel.MapType(cel.StringType, cel.StringType)))
})

func newLanguage(variables ...cel.EnvOption) (*language, error) {
	options := append(append(mixedOverloads(), variables...),
		cel.CrossTypeNumericComparisons(true), cel.OptionalTypes(), ext.Strings(), cel.ExpressionNodeLimit(maxNodes),
		cel.ASTValidators(cel.ValidateTimestampLiterals(), cel.ValidateDurationLiterals()))
	for _, name := range []string{rangeFunction, keyFunction} {
		identity := cel.UnaryBinding(func(v ref.Val) ref.Val { return v })
		options = append(options, cel.Function(name, cel.Overload(name, []*cel.Type{cel.DynType}, cel.DynType, identity)))
	}
	env, err := cel.NewEnv(options...)
	if err != nil {
		return nil, err
	}
	l := &language{Env: env, bindings: map[string]*functions.Overload{}}
	for _, declaration := range env.Functions() {
		bindings, err := declaration.Bindings()
		if err != nil {
			return nil, err
		}
		for _, binding := range bindings {
			l.bindings[binding.Operator] = binding
		}
	}
	return l, nil
}

// program plans a checked expression whose calls are charged to b. See Scope.Lenient.
func (l *language) program(tree *cel.Ast, b *budget, lenient *bool, options ...cel.ProgramOption) (cel.Program, error) {
	return l.Program(tree, append(options, cel.EvalOptions(cel.OptOptimize), cel.CustomDecoratorV2(l.intercept(b, lenient)))...)
}

// mixedOverloads declares the arithmetic that calculate adds to CEL.
func mixedOverloads() (options []cel.EnvOption) {
	numbers := []*cel.Type{cel.IntType, cel.UintType, cel.DoubleType}
	for _, operator := range arithmeticOperators {
		var mixed []cel.FunctionOpt
		for _, a := range numbers {
			for _, b := range numbers {
				if a != b || a == cel.DoubleType && operator == operators.Modulo {
					mixed = append(mixed, cel.Overload(a.String()+operator+b.String(), []*cel.Type{a, b}, cel.DynType))
				}
			}
		}
		options = append(options, cel.Function(operator, mixed...))
	}
	return options
}

// check parses and type-checks an expression.
func (l *language) check(source string, want Result) (*cel.Ast, error) {
	if len(source) > maxSourceBytes {
		return nil, fmt.Errorf("the expression has %d bytes; the limit is %d", len(source), maxSourceBytes)
	}
	tree, issues := l.Parse(source)
	if issues.Err() == nil {
		guard(tree.NativeRep())
		if err := checkLimits(ast.NavigateAST(tree.NativeRep()), 0, new(int)); err != nil {
			return nil, fmt.Errorf("%.200q: %w", source, err)
		}
		tree, issues = l.Check(tree)
	}
	if issues.Err() != nil {
		first := issues.Errors()[0]
		return nil, fmt.Errorf("%.200q, column %d: %.400s", source, max(first.Location.Column(), 0)+1, first.Message)
	}
	if got := tree.OutputType(); !got.IsExactType(cel.DynType) && !slices.ContainsFunc(want.types, got.IsExactType) {
		return nil, fmt.Errorf("%.200q has type %s, but must be %s", source, got, want.name)
	}
	if want.name == Condition.name && slices.Contains(arithmeticOperators, tree.NativeRep().Expr().AsCall().FunctionName()) {
		return nil, fmt.Errorf("%.200q is arithmetic, but must be %s", source, want.name)
	}
	return tree, nil
}

// guard inserts calls where cel-go works without one, so that the budget covers loops and lookups.
// It also makes the variables of macros dyn. Otherwise each map(x, {x: x}) doubles a type's size.
func guard(tree *ast.AST) {
	factory, id := ast.NewExprFactory(), ast.MaxID(tree)
	wrap := func(function string, e ast.Expr) {
		if e.Kind() == ast.LiteralKind {
			return
		}
		id++
		inner := factory.NewUnspecifiedExpr(id)
		inner.SetKindCase(e)
		if place, ok := tree.SourceInfo().GetOffsetRange(e.ID()); ok {
			tree.SourceInfo().SetOffsetRange(id, place)
		}
		e.SetKindCase(factory.NewCall(e.ID(), function, inner))
	}
	ast.PostOrderVisit(tree.Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		switch e.Kind() {
		case ast.ComprehensionKind:
			loop := e.AsComprehension()
			if wrap(rangeFunction, loop.IterRange()); loop.AccuVar() != "@result" { // optMap binds its variable here
				wrap(overloads.TypeConvertDyn, loop.AccuInit())
			}
		case ast.MapKind:
			for _, entry := range e.AsMap().Entries() {
				wrap(keyFunction, entry.AsMapEntry().Key())
			}
		case ast.CallKind:
			if call := e.AsCall(); call.FunctionName() == operators.Index || call.FunctionName() == operators.OptIndex {
				wrap(keyFunction, call.Args()[1])
			}
		}
	}))
}

// checkLimits checks the depth of types, and adds the cost of regular expressions to patterns.
func checkLimits(e ast.NavigableExpr, depth int, patterns *int) error {
	name := ""
	if e.Kind() == ast.CallKind {
		name = e.AsCall().FunctionName()
	}
	switch {
	case e.Kind() == ast.ListKind || e.Kind() == ast.MapKind || name == "type" || name == "of" || name == "ofNonZeroValue":
		if depth++; depth > maxTypeDepth {
			return fmt.Errorf("lists, maps and optional values are nested beyond the limit of %d levels", maxTypeDepth)
		}
	case name == overloads.Matches && len(e.AsCall().Args()) > 0:
		args := e.AsCall().Args()
		pattern, _ := args[len(args)-1].AsLiteral().(types.String)
		cost, err := regexcost.Of(string(pattern))
		if err != nil {
			return fmt.Errorf("invalid matches argument: %w", err)
		}
		if *patterns += cost.Compile; *patterns > regexcost.Max {
			return fmt.Errorf("its regular expressions exceed the limit of %d instructions", regexcost.Max)
		}
	}
	for _, child := range e.Children() {
		if err := checkLimits(child, depth, patterns); err != nil {
			return err
		}
	}
	return nil
}
