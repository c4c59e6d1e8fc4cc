// Package expr evaluates CEL expressions over the value, key and headers of a record.
//
// cel-go defines the semantics. Common expressions also get a fast path that reads the JSON text in
// place (fast.go). If a record is unusual in any way, the fast path declines and cel-go evaluates
// it, so all errors come from one place.
package expr

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/ext"

	"github.com/weir-run/weir/internal/values"
	"github.com/weir-run/weir/router"
)

const (
	maxSourceBytes = 4096
	// maxCost limits one evaluation, in CEL's units of about one operation, because it blocks a task.
	maxCost = 100_000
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

var environment = sync.OnceValues(func() (*cel.Env, error) {
	return cel.NewEnv(
		cel.Variable("value", cel.DynType), cel.Variable("key", cel.StringType),
		cel.Variable("headers", cel.MapType(cel.StringType, cel.StringType)),
		cel.CrossTypeNumericComparisons(true), cel.OptionalTypes(), ext.Strings(),
		cel.ASTValidators(cel.ValidateRegexLiterals(), cel.ValidateTimestampLiterals(), cel.ValidateDurationLiterals()))
})

// Scope is a group of expressions that share one parse of the current record. It is not safe for
// concurrent use.
type Scope struct {
	// Text makes value a string instead of parsed JSON.
	Text bool
	// JSON makes Load validate the value. Compile sets it if an expression uses the value.
	JSON bool
	// Type describes the value of the next record to be loaded. It may be nil.
	Type *Type

	picker    values.Picker
	record    *router.Record
	picked    bool           // the fast path may run
	variables map[string]any // for cel-go; built on first use
	scratch   []byte         // strings that the fast path computes
}

// Expr is a compiled expression.
type Expr struct {
	scope   *Scope
	source  string
	program cel.Program
	fast    node // nil if there is no fast path
}

// Compile adds an expression to the scope. It returns nil for an empty source.
func (s *Scope) Compile(source string, want Result) (*Expr, error) {
	if source == "" {
		return nil, nil
	}
	if len(source) > maxSourceBytes {
		return nil, fmt.Errorf("the expression has %d bytes; the limit is %d", len(source), maxSourceBytes)
	}
	env, err := environment()
	if err != nil {
		return nil, err
	}
	tree, issues := env.Compile(source)
	if issues.Err() != nil {
		first := issues.Errors()[0]
		return nil, fmt.Errorf("%.200q, column %d: %s", source, max(first.Location.Column(), 0)+1, first.Message)
	}
	if got := tree.OutputType(); !got.IsExactType(cel.DynType) && !slices.ContainsFunc(want.types, got.IsExactType) {
		return nil, fmt.Errorf("%.200q has type %s, but must be %s", source, got, want.name)
	}
	program, err := env.Program(tree, cel.CostLimit(maxCost), cel.EvalOptions(cel.OptOptimize))
	if err != nil {
		return nil, fmt.Errorf("%.200q: %w", source, err)
	}
	for _, reference := range tree.NativeRep().ReferenceMap() {
		s.JSON = s.JSON || reference.Name == "value" && !s.Text
	}
	return &Expr{scope: s, source: source, program: program, fast: s.compile(tree.NativeRep().Expr())}, nil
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
		if v := e.fast(); v.kind != other {
			return v, nil
		}
	}
	return e.interpret()
}

func (e *Expr) interpret() (value, error) {
	if err := e.scope.bind(); err != nil {
		return value{}, err
	}
	result, _, err := e.program.Eval(e.scope.variables)
	if err != nil {
		return value{}, err
	}
	return fromCEL(result), nil
}

func (s *Scope) bind() error {
	if s.variables != nil {
		return nil
	}
	var parsed any
	switch {
	case s.record.Value == nil:
	case s.Text:
		parsed = string(s.record.Value)
	case s.JSON:
		decoder := json.NewDecoder(bytes.NewReader(s.record.Value))
		decoder.UseNumber()
		if err := decoder.Decode(&parsed); err != nil {
			return err
		}
	}
	headers := make(map[string]string, len(s.record.Headers))
	for _, h := range s.record.Headers {
		headers[h.Key] = string(h.Value)
	}
	s.variables = map[string]any{"value": convertNumbers(parsed), "key": string(s.record.Key), "headers": headers}
	return nil
}

// convertNumbers keeps integers exact. CEL's own JSON mapping uses doubles, which would merge the
// keys of different 64-bit IDs.
func convertNumbers(v any) any {
	switch v := v.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		}
		if n, err := strconv.ParseUint(string(v), 10, 64); err == nil {
			return n
		}
		f, _ := v.Float64() // infinite if out of range
		return f
	case map[string]any:
		for name, member := range v {
			v[name] = convertNumbers(member)
		}
	case []any:
		for i, element := range v {
			v[i] = convertNumbers(element)
		}
	}
	return v
}
