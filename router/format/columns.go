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
		s.compares = s.compares && s.DividedColumn() == "" // otherwise Warnings reports it
	}
	return d, nil
}

func (d *Decoder) settings() []*setting { return []*setting{&d.filter, &d.key, &d.eventTime} }

// tableSetting is an expression over CSV rows or stream entries, whose types are known at deployment.
type tableSetting struct {
	*setting
	in    *functions.Ingress
	topic *functions.IngressTopic
	path  string // in the job
}

// tableSettings leaves out topics that do not compile, which Check reports.
func tableSettings(job *functions.Job) (all []tableSetting) {
	for i := range job.Ingresses {
		in := &job.Ingresses[i]
		for k := 0; k < len(in.Topics) && !in.Kafka(); k++ {
			d, err := NewIngressDecoder(in, &in.Topics[k], nil)
			if err != nil {
				continue
			}
			for _, s := range d.settings() {
				all = append(all, tableSetting{s, in, &in.Topics[k], fmt.Sprintf("ingresses[%d].topics[%d].%s", i, k, s.name)})
			}
		}
	}
	return all
}

func (s *tableSetting) typeFix() string {
	if s.in.Redis != nil {
		return "put the value in quotes, or convert the field with int(), double() or bool()"
	}
	return "declare the column's type under columns, or compare it with a value of its type (an empty number or boolean cell is null)"
}

// checkColumns refuses a filter that no CSV row or stream entry can satisfy.
func checkColumns(job *functions.Job) error {
	for _, s := range tableSettings(job) {
		if err := s.CheckColumns(); err != nil && s.RejectsAllRows() {
			return &functions.ParseError{Problems: []functions.Problem{{File: job.Place(s.path), Path: s.path, What: s.name + ": " + err.Error(), Fix: s.typeFix()}}}
		}
	}
	return nil
}

// Warnings returns the expressions of a job that are valid, but may not mean what they seem to.
func Warnings(job *functions.Job) (warnings []functions.Warning) {
	for _, s := range tableSettings(job) {
		subject := s.name + " of " + inputName(s.in, s.topic)
		if err := s.CheckColumns(); err != nil {
			warnings = append(warnings, functions.Warning{Code: "column-type", Subject: subject, Text: err.Error() + "; " + s.typeFix()})
		}
		if column := s.DividedColumn(); column != "" && s.topic.Compatibility == "" {
			text := fmt.Sprintf("the number column %.80q divides as a double, so 7 / 2 is 3.5, but it was 3 in Weir 0.2.0; %s", column, divisionFix)
			warnings = append(warnings, functions.Warning{Code: divisionCode, Subject: subject, Text: text})
		}
	}
	return warnings
}
