package format

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
)

// Check compiles all expressions and reader schemas of a job. The error is a *functions.ParseError
// that locates the first bad one.
func Check(job *functions.Job) error {
	check := func(path string, hasRegistry bool, topic *functions.IngressTopic) error {
		_, err := NewDecoder(topic, functions.Invalid{}, nil)
		err = cmp.Or(err, checkSchemaSettings(&topic.Decoding, hasRegistry))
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
			err = cmp.Or(err, check(fmt.Sprintf("ingresses[%d].topics[%d]", i, k), job.Ingresses[i].Registry != nil, &job.Ingresses[i].Topics[k]))
		}
	}
	for i := range job.Webhooks {
		err = cmp.Or(err, check(fmt.Sprintf("webhooks[%d]", i), false, &functions.IngressTopic{Decoding: job.Webhooks[i].Decoding}))
	}
	return cmp.Or(err, checkColumns(job), checkRules(job))
}

func checkSchemaSettings(d *functions.Decoding, hasRegistry bool) error {
	problem := func(path, what, fix string) error { return &functions.Problem{Path: path, What: what, Fix: fix} }
	hasSchema := d.Format == functions.FormatAvro || d.Format == functions.FormatProtobuf || d.Format == functions.FormatDebezium
	for _, setting := range []struct {
		name, value string
		applies     bool
		words       []string
	}{
		{"readerSchema", d.ReaderSchema, hasSchema && hasRegistry, nil},
		{"readerSubject", d.ReaderSubject, hasSchema && hasRegistry, nil},
		{"recordNames", d.RecordNames, hasSchema && hasRegistry, []string{functions.RecordNamesHeaders, functions.RecordNamesInline}},
		{"logicalTypes", d.LogicalTypes, hasSchema, []string{functions.LogicalTypesRaw, functions.LogicalTypesConvert}},
	} {
		switch {
		case setting.value == "":
		case !setting.applies:
			return problem(setting.name, "the records have no schema", "remove it, or set schemaRegistry and the format avro, protobuf or debezium")
		case setting.words != nil && !slices.Contains(setting.words, setting.value):
			return problem(setting.name, fmt.Sprintf("%.40q is not a known value", setting.value), "use "+strings.Join(setting.words, " or "))
		}
	}
	if d.ReaderSchema != "" && d.ReaderSubject != "" {
		return problem("readerSubject", "readerSchema is also set", "keep one of the two")
	}
	if _, err := compileReader(d); err != nil {
		return problem("readerSchema", err.Error(), "write the text of a schema without references, or use readerSubject")
	}
	return nil
}
