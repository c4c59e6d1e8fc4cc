package format

import (
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/internal/expr"
)

// NewIngressDecoder is NewDecoder for a topic of an ingress, whose columns give values their types.
func NewIngressDecoder(in *functions.Ingress, topic *functions.IngressTopic, registry *Registry) (*Decoder, error) {
	d, err := NewDecoder(topic, in.Invalid, registry)
	if err != nil || d.untyped {
		return d, err
	}
	d.scope.Type = expr.Columns(in, topic)
	for _, s := range d.settings() {
		s.compares = s.compares && s.DividedColumn() == "" // columnProblems has the warning
	}
	return d, nil
}

func (d *Decoder) settings() []*setting { return []*setting{&d.filter, &d.key, &d.eventTime} }

// columnProblem is a doubt about an expression that the types of columns show without any record.
type columnProblem struct {
	functions.Problem      // Path is the name of the setting
	fatal             bool // no record can pass the filter
}

func (d *Decoder) columnProblems(in *functions.Ingress) (problems []columnProblem) {
	fix := "declare the column's type under columns, or compare it with a value of its type; an empty number or boolean cell is null"
	if in.Redis != nil {
		fix = "put the value in quotes, or convert the field with int(), double() or bool()"
	}
	for _, s := range d.settings() {
		if err := s.CheckColumns(); err != nil {
			problems = append(problems, columnProblem{functions.Problem{Path: s.name, What: s.name + ": " + err.Error(), Fix: fix}, s.RejectsAllRows()})
		}
		if column := s.DividedColumn(); column != "" && d.topic.Compatibility == "" {
			what := fmt.Sprintf("%s: the number column %.80q divides as a double, so 7 / 2 is 3.5; in Weir 0.2.0 it was 3", s.name, column)
			problems = append(problems, columnProblem{Problem: functions.Problem{Path: s.name, What: what, Fix: divisionFix}})
		}
	}
	return problems
}

// jobColumnProblems returns the fatal or the other problems of a job whose expressions compile.
func jobColumnProblems(job *functions.Job, fatal bool) (problems []functions.Problem) {
	for i := range job.Ingresses {
		in := &job.Ingresses[i]
		for k := 0; k < len(in.Topics) && !in.Kafka(); k++ {
			d, err := NewIngressDecoder(in, &in.Topics[k], nil)
			if err != nil {
				continue // Check reports it
			}
			for _, p := range d.columnProblems(in) {
				if p.fatal == fatal {
					p.Path = fmt.Sprintf("ingresses[%d].topics[%d].%s", i, k, p.Path)
					p.File = job.Place(p.Path)
					problems = append(problems, p.Problem)
				}
			}
		}
	}
	return problems
}

// checkColumns refuses a filter that no CSV row or stream entry can satisfy.
func checkColumns(job *functions.Job) error {
	if problems := jobColumnProblems(job, true); len(problems) > 0 {
		return &functions.ParseError{Problems: problems[:1]}
	}
	return nil
}

// Warnings returns the expressions of a job that are valid, but may not mean what they seem to.
func Warnings(job *functions.Job) []functions.Problem { return jobColumnProblems(job, false) }
