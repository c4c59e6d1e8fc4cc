// Package expr evaluates CEL expressions over the value, key and headers of a record, and the
// access rules of HTTP requests.
//
// cel-go interprets expressions. Each function call passes through calls.go, which charges its work
// in advance (budget.go) and extends CEL's rules for numbers (number.go, compare.go).
//
// Common expressions also get a fast path that reads the JSON text in place (fast.go). If a record
// is unusual in any way, the fast path declines and cel-go evaluates it, so all errors come from
// one place.
package expr

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"

	"github.com/weir-run/weir/internal/guest/values"
	"github.com/weir-run/weir/router"
)

// Result describes what an expression must return.
type Result struct {
	name  string
	types []*cel.Type
}

// The results of the three kinds of expression.
var (
	Condition = Result{"a bool", []*cel.Type{cel.BoolType}}
	Key       = Result{"a string, bytes, an integer or a bool", []*cel.Type{cel.StringType, cel.BytesType, cel.IntType, cel.UintType, cel.BoolType}}
	Time      = Result{"Unix milliseconds, a timestamp or RFC 3339 text", []*cel.Type{cel.IntType, cel.DoubleType, cel.StringType, cel.TimestampType}}
)

// Scope is a group of expressions that share one parse of the current record. It is not safe for
// concurrent use.
type Scope struct {
	// Text makes value a string instead of parsed JSON.
	Text bool
	// JSON makes Load validate the value. Compile sets it if an expression uses the value.
	JSON bool
	// Type describes the value of the next record to be loaded. It may be nil.
	Type *Type
	// TimeUnit is the eventTimeUnit setting.
	TimeUnit string
	// Lenient accepts suspicious values instead of failing: text is unequal to the number or bool
	// that it spells, and a time that looks like seconds or a date is milliseconds.
	Lenient bool

	budget    budget // of the current evaluation
	picker    values.Picker
	partial   bool // variables has only the fields of one expression
	record    *router.Record
	picked    bool           // the fast path may run
	variables map[string]any // for cel-go; built on first use
	scratch   []byte         // strings that the fast path computes
}

// Expr is a compiled expression.
type Expr struct {
	scope     *Scope
	source    string
	tree      ast.Expr
	program   cel.Program
	fast      node // nil if there is no fast path
	reads     *reads
	buckets   bool // see dividesIntoBuckets
	condition bool // it was compiled as a Condition
}

// Compile adds an expression to the scope. It returns nil for an empty source.
func (s *Scope) Compile(source string, want Result) (*Expr, error) {
	if source == "" {
		return nil, nil
	}
	env, err := environment()
	if err != nil {
		return nil, err
	}
	tree, err := env.check(source, want)
	if err != nil {
		return nil, err
	}
	s.budget = maxWork // for constants
	program, err := env.program(tree, &s.budget, &s.Lenient, cel.CostLimit(maxSteps))
	if err != nil {
		return nil, fmt.Errorf("%.200q: %w", source, err)
	}
	for _, reference := range tree.NativeRep().ReferenceMap() {
		s.JSON = s.JSON || reference.Name == "value" && !s.Text
	}
	root := tree.NativeRep().Expr()
	mentioned := newReads(s.picker.Add(nil))
	mentioned.collect(&s.picker, ast.NavigateAST(tree.NativeRep()))
	return &Expr{
		scope: s, reads: mentioned, source: source, tree: root, program: program, fast: s.compile(root),
		buckets: dividesIntoBuckets(root), condition: want.name == Condition.name,
	}, nil
}

// Load makes r the current record. The value of a tombstone is null.
func (s *Scope) Load(r *router.Record) error {
	s.record, s.variables, s.scratch = r, nil, s.scratch[:0]
	if s.picked = r.Value != nil && (!s.JSON || s.picker.Scan(r.Value)); s.picked || r.Value == nil {
		return nil
	}
	if err := json.Unmarshal(r.Value, new(json.RawMessage)); err != nil {
		if bytes.HasPrefix(r.Value, []byte{0}) {
			return errors.New("the value is not JSON, but may have a schema ID; set format and schemaRegistry")
		}
		return fmt.Errorf("the value is not JSON: %w", err)
	}
	return nil
}

// String returns the source text.
func (e *Expr) String() string { return e.source }

func (e *Expr) eval() (value, error) {
	if e.fast != nil && e.scope.picked {
		e.scope.budget = maxWork
		if v := e.fast(); v.kind != other {
			return v, nil
		}
	}
	return e.interpret()
}

func (e *Expr) interpret() (value, error) {
	if err := e.scope.bind(e.reads); err != nil {
		return value{}, err
	}
	e.scope.budget = budget(maxWork + workPerByte*len(e.scope.record.Value))
	result, _, err := e.program.Eval(e.scope.variables)
	if err != nil {
		return value{}, fmt.Errorf("%.400s", err) // it may quote a whole value
	}
	return fromCEL(result), nil
}

func (s *Scope) bind(mentioned *reads) (err error) {
	if s.variables != nil && !s.partial {
		return nil
	}
	var parsed any
	s.variables, s.partial = nil, s.picked && s.JSON && !mentioned.whole
	switch {
	case s.record.Value == nil:
	case s.Text:
		parsed = string(s.record.Value)
	case s.JSON:
		if err := checkElements(s.record.Value); err != nil {
			return err
		}
		if s.partial {
			parsed, err = mentioned.parse()
		} else {
			parsed, err = parseJSON(s.record.Value)
		}
		if err != nil {
			return err
		}
	}
	headers := make(map[string]string, len(s.record.Headers))
	for _, h := range s.record.Headers {
		headers[h.Key] = string(h.Value)
	}
	s.variables = map[string]any{"value": convertNumbers(parsed, s.Type), "key": string(s.record.Key), "headers": headers}
	return nil
}

// convertNumbers keeps every digit. CEL's own JSON mapping uses doubles, which would merge the keys
// of different 64-bit IDs.
func convertNumbers(v any, t *Type) any {
	switch v := v.(type) {
	case json.Number:
		return parseNumber(string(v), t)
	case string:
		if t.double() && nonFinite(v) {
			return newExact(v, true)
		}
	case map[string]any:
		for name, member := range v {
			v[name] = convertNumbers(member, t.at(name))
		}
	case []any:
		for i, element := range v {
			v[i] = convertNumbers(element, t.element())
		}
	}
	return v
}
