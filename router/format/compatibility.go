package format

import (
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/internal/expr"
)

// The first comparedRecords, and then one in compareEvery, are also evaluated as in 0.2.0.
const comparedRecords, compareEvery = 1024, 61

const (
	divisionCode = "ambiguous-division"
	divisionFix  = "write int(a) / int(b) to drop the remainder or double(a) / double(b) to keep it, or set compatibility to 0.2.0 or 0.3.0"
	bytesDoubt   = `a record of the Avro schema "bytes" starts with its own length, as if Weir 0.2.0 wrote it, and that prefix was read as data; ` +
		"set compatibility: 0.2.0 on the topic to remove it, or compatibility: 0.3.0 if it is data"
)

// setting is one of the expressions of a topic.
type setting struct {
	*expr.Expr // nil if not set
	name       string
	run        func(*Decoder, *router.Record) (result, error)

	compares    bool // its results may differ from those of 0.2.0, which only records can show
	evaluations int
}

// result has the field that belongs to its setting.
type result struct {
	keep bool
	time int64
	key  []byte
}

// evaluate runs an expression on the loaded record under the topic's compatibility setting.
//
// 0.3.0 changed two things: a schema or column can make a whole number a double, and suspicious
// values are errors. By default a record gets the result of 0.3.0 or, if that is an error, the result
// of 0.2.0. There is a warning if the two releases disagree.
func (d *Decoder) evaluate(s *setting, r *router.Record) (result, error) {
	got, err := s.run(d, r)
	if err != nil && d.topic.Compatibility != functions.Release030 {
		got, err = d.retry(s, r, err)
	}
	if err == nil && s.compares && d.scope.Type != nil {
		d.compare(s, r, got)
	}
	if err != nil {
		return result{}, fmt.Errorf("%s %s: %w", s.name, s, err)
	}
	return got, nil
}

// retry relaxes one rule at a time, so that a suspicious value does not change how a record divides.
func (d *Decoder) retry(s *setting, r *router.Record, cause error) (result, error) {
	d.scope.Lenient = true
	got, err := s.run(d, r)
	if d.scope.Lenient = false; err == nil {
		d.warnings.Warn("suspicious-value", s.name, "%.200s continued with a suspicious value: %v", s, cause)
		return got, nil
	}
	if d.scope.Type == nil || d.topic.Compatibility != "" {
		return result{}, err
	}
	got, ok := d.runUntyped(s, r)
	if !ok {
		return result{}, err
	}
	d.warnings.Warn(divisionCode, s.name, "%.200s treats whole doubles as integers, because otherwise %v; convert them with int()", s, err)
	return got, nil
}

func (d *Decoder) compare(s *setting, r *router.Record, got result) {
	s.evaluations++
	if s.evaluations > comparedRecords && s.evaluations%compareEvery != 0 {
		return
	}
	if old, ok := d.runUntyped(s, r); ok && (old.keep != got.keep || old.time != got.time || string(old.key) != string(got.key)) {
		d.warnings.Warn(divisionCode, s.name, "%.200s had another result in Weir 0.2.0, which treated whole doubles as integers; %s", s, divisionFix)
	}
}

// runUntyped evaluates an expression with the types of plain JSON.
func (d *Decoder) runUntyped(s *setting, r *router.Record) (got result, ok bool) {
	types, convert := d.scope.Type, d.format.options.Convert
	d.untyped, d.scope.Lenient, d.scope.Type = true, true, nil
	err := d.load(r, convert)
	if err == nil {
		got, err = s.run(d, r)
	}
	d.untyped, d.scope.Lenient, d.scope.Type = false, false, types
	return got, d.load(r, convert) == nil && err == nil
}
