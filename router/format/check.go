package format

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/weir-run/weir/functions"
)

// Check compiles all expressions of a job. The error is a *functions.ParseError that locates the
// first bad one.
func Check(job *functions.Job) error {
	check := func(path string, topic *functions.IngressTopic) error {
		_, err := NewDecoder(topic, functions.Invalid{}, nil)
		problem, ok := errors.AsType[*functions.Problem](err)
		if !ok {
			return err
		}
		problem.What, problem.Path = problem.Path+": "+problem.What, path+"."+problem.Path
		problem.File = job.Place(problem.Path)
		return &functions.ParseError{Problems: []functions.Problem{*problem}}
	}
	var err error
	for i := range job.Ingresses {
		for k := range job.Ingresses[i].Topics {
			err = cmp.Or(err, check(fmt.Sprintf("ingresses[%d].topics[%d]", i, k), &job.Ingresses[i].Topics[k]))
		}
	}
	for i := range job.Webhooks {
		err = cmp.Or(err, check(fmt.Sprintf("webhooks[%d]", i), &functions.IngressTopic{Decoding: job.Webhooks[i].Decoding}))
	}
	return cmp.Or(err, checkColumns(job))
}
