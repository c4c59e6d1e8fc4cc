package functions

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	// maxPrefixBytes keeps prefix, job name and suffix within Kafka's limit for a topic name.
	maxPrefixBytes   = 32
	deadLetterSuffix = "-dead-letters"
)

// CheckKafkaPrefix returns an error if prefix cannot start a Kafka topic name. It may be empty.
func CheckKafkaPrefix(prefix string) error {
	switch {
	case prefix == "":
		return nil
	case len(prefix) > maxPrefixBytes:
		return fmt.Errorf("it is %d bytes long; the limit is %d", len(prefix), maxPrefixBytes)
	case strings.HasPrefix(prefix, "__"):
		return errors.New(`names that start with "__" are reserved for Kafka`)
	}
	return checkName(prefix)
}

// ApplyKafkaPrefix sets KafkaPrefix and prepends it to the default dead-letter topics and consumer
// groups, unless the job name already starts with it. An ingress that starts from group offsets
// keeps its group, because it must find those offsets. A second call has no effect.
func (j *Job) ApplyKafkaPrefix(prefix string) {
	j.KafkaPrefix = prefix
	if strings.HasPrefix(j.Name, prefix) {
		return
	}
	prepend := func(name *string, defaultName string) {
		if *name == defaultName {
			*name = prefix + defaultName
		}
	}
	j.Modules, j.Ingresses = slices.Clone(j.Modules), slices.Clone(j.Ingresses)
	for i := range j.Modules {
		prepend(&j.Modules[i].DeadLetter, j.Name+deadLetterSuffix)
	}
	for i := range j.Ingresses {
		in := &j.Ingresses[i]
		prepend(&in.Invalid.DeadLetter, j.Name+deadLetterSuffix)
		if in.Start.Type != groupOffsets {
			prepend(&in.Group, j.Name)
		}
	}
}
