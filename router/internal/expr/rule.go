package expr

import (
	"fmt"
	"slices"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/interpreter"
)

// maxRuleWork is far below maxWork, because rules run before any quota applies.
const maxRuleWork = 1 << 20

var ruleEnvironment = sync.OnceValues(func() (*language, error) {
	return newLanguage(cel.Variable("claims", cel.MapType(cel.StringType, cel.DynType)),
		cel.Variable("key", cel.StringType), cel.Variable("method", cel.StringType))
})

// Claims are the parsed claims of a token. They are nil for an anonymous request.
type Claims map[string]any

// ParseClaims reads a JSON object. Numbers keep every digit.
func ParseClaims(data []byte) (Claims, error) {
	parsed, err := parseJSON(data)
	claims, _ := convertNumbers(parsed, nil).(map[string]any)
	return claims, err
}

// Rule is a condition on an HTTP request. It is safe for concurrent use.
type Rule struct {
	env  *language
	tree *cel.Ast
	idle sync.Pool // of *evaluation, because a program is bound to one budget
}

// evaluation is a program with its variables.
type evaluation struct {
	program     cel.Program
	budget      budget
	claims      map[string]any
	key, method string
}

// CompileRule compiles a condition over claims, key and method.
func CompileRule(source string) (_ *Rule, err error) {
	r := &Rule{}
	if r.env, err = ruleEnvironment(); err != nil {
		return nil, err
	}
	if r.tree, err = r.env.check(source, Condition); err != nil {
		return nil, err
	}
	if err := checkMethods(r.tree); err != nil {
		return nil, fmt.Errorf("%.200q: %w", source, err)
	}
	if _, err := r.take(); err != nil {
		return nil, fmt.Errorf("%.200q: %w", source, err)
	}
	return r, nil
}

// checkMethods refuses a comparison of method with a value that it never has. A rule such as
// method != "delete" would allow everything.
func checkMethods(tree *cel.Ast) error {
	methods := []types.String{"GET", "POST", "PUT", "PATCH", "DELETE"}
	isMethod := func(e ast.Expr) bool { return e.AsIdent() == "method" }
	for _, operator := range []string{operators.Equals, operators.NotEquals, operators.In} {
		for _, call := range ast.MatchDescendants(ast.NavigateAST(tree.NativeRep()), ast.FunctionMatcher(operator)) {
			operands := call.AsCall().Args()
			if !slices.ContainsFunc(operands, isMethod) {
				continue
			}
			if operands[1].Kind() == ast.ListKind {
				operands = operands[1].AsList().Elements()
			}
			for _, operand := range operands {
				if name, ok := operand.AsLiteral().(types.String); ok && !slices.Contains(methods, name) {
					return fmt.Errorf("method is never %.40q; use GET (which includes HEAD), POST, PUT, PATCH or DELETE", string(name))
				}
			}
		}
	}
	return nil
}

func (r *Rule) take() (e *evaluation, err error) {
	if e, ok := r.idle.Get().(*evaluation); ok {
		return e, nil
	}
	e = &evaluation{budget: maxWork} // for constants
	// Counting steps costs more than a usual rule (benchmark endusers). Without a loop, maxNodes bounds them.
	var limit []cel.ProgramOption
	if len(ast.MatchDescendants(ast.NavigateAST(r.tree.NativeRep()), ast.KindMatcher(ast.ComprehensionKind))) > 0 {
		limit = append(limit, cel.CostLimit(maxSteps))
	}
	e.program, err = r.env.program(r.tree, &e.budget, new(false), limit...) // a claim of the wrong type must not satisfy !=
	return e, err
}

// Allows evaluates the rule. It returns false with any error, such as a missing claim.
func (r *Rule) Allows(claims Claims, key, method string) (bool, error) {
	e, err := r.take()
	if err != nil {
		return false, err
	}
	defer r.idle.Put(e)
	e.claims, e.key, e.method, e.budget = claims, key, method, maxRuleWork
	result, _, err := e.program.Eval(e)
	if err != nil {
		return false, err
	}
	allowed, ok := result.(types.Bool)
	if !ok {
		return false, Condition.mismatch(fromCEL(result))
	}
	return bool(allowed), nil
}

func (e *evaluation) Parent() interpreter.Activation { return nil }

func (e *evaluation) ResolveName(name string) (any, bool) {
	switch name {
	case "claims":
		return e.claims, true
	case "key":
		return types.String(e.key), true
	case "method":
		return types.String(e.method), true
	}
	return nil, false
}
