package expr

import (
	"bytes"
	"encoding/json"
	"strings"

	"cel.dev/cel-go/common/ast"

	"github.com/weir-run/weir/internal/guest/values"
)

// reads is the tree of the fields that an expression mentions. cel-go receives only those, so its
// cost does not grow with the rest of the record (BenchmarkFunctions).
type reads struct {
	field   *values.Field
	whole   bool // the expression uses this value itself
	members map[string]*reads
}

// collect adds the paths in e. A macro's variable that is named value only adds needless ones.
func (r *reads) collect(picker *values.Picker, e ast.NavigableExpr) {
	path := fieldPath(e)
	if e.Kind() == ast.SelectKind && path == nil { // has()
		if path = fieldPath(e.AsSelect().Operand()); path != nil {
			path = append(path, e.AsSelect().FieldName())
		}
	}
	if path == nil {
		for _, child := range e.Children() {
			r.collect(picker, child)
		}
	} else if strings.TrimPrefix(path[0], ".") == "value" {
		r.add(picker, path[1:])
	}
}

func newReads(field *values.Field) *reads { return &reads{field: field, members: map[string]*reads{}} }

func (r *reads) add(picker *values.Picker, path []string) {
	for i, name := range path {
		if r.members[name] == nil {
			r.members[name] = newReads(picker.Add(path[:i+1]))
		}
		r = r.members[name]
	}
	r.whole = true
}

// parse returns the mentioned parts of the value that the picker has scanned.
func (r *reads) parse() (_ any, err error) {
	if v := fromJSON(r.field.JSON); v.kind == text {
		return strings.Clone(v.s), nil
	} else if v.kind == integer || v.kind == double {
		return json.Number(r.field.JSON), nil
	}
	if r.whole || r.field.JSON[0] != '{' {
		return parseJSON(r.field.JSON)
	}
	object := make(map[string]any, len(r.members))
	for name, member := range r.members {
		if member.field.JSON != nil && err == nil {
			object[name], err = member.parse()
		}
	}
	return object, err
}

// parseJSON returns generic values in which numbers keep their text.
func parseJSON(data []byte) (parsed any, err error) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	err = decoder.Decode(&parsed)
	return parsed, err
}
