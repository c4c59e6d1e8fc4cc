package format

import (
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/internal/expr"
)

// NewIngressDecoder is NewDecoder for a topic of an ingress, whose columns give values their types.
func NewIngressDecoder(in *functions.Ingress, topic *functions.IngressTopic, registry *Registry) (*Decoder, error) {
	d, err := NewDecoder(topic, in.Invalid, registry)
	if err == nil {
		d.scope.Type = expr.Columns(in, topic)
	}
	return d, err
}

// checkColumns refuses a comparison that no CSV row or stream entry can satisfy.
func checkColumns(job *functions.Job) error {
	for i := range job.Ingresses {
		in, fix := &job.Ingresses[i], "declare the column's type under columns, or compare it with a value of its type"
		if in.Redis != nil {
			fix = "put the value in quotes, or convert the field with int(), double() or bool()"
		}
		for k := 0; k < len(in.Topics) && !in.Kafka(); k++ {
			d, err := NewIngressDecoder(in, &in.Topics[k], nil)
			if err != nil {
				return err
			}
			for n, e := range []*expr.Expr{d.filter, d.key, d.eventTime} {
				if err := e.CheckColumns(); err != nil {
					field := []string{"filter", "key", "eventTime"}[n]
					path := fmt.Sprintf("ingresses[%d].topics[%d].%s", i, k, field)
					return &functions.ParseError{Problems: []functions.Problem{{File: job.Place(path), Path: path, What: field + ": " + err.Error(), Fix: fix}}}
				}
			}
		}
	}
	return nil
}
