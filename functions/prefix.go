package functions

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/internal/base/qualified"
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
	if name := j.kafkaName(); !strings.HasPrefix(name, prefix) {
		j.renameDefaults(name, prefix+name)
	}
}

// Qualify changes the name of a validated job to NAME@NAMESPACE, and gives it default dead-letter
// topics and consumer groups that a job of the same name in another namespace does not have. Like
// ApplyKafkaPrefix, it keeps the group of an ingress that starts from group offsets.
func (j *Job) Qualify() {
	name := qualified.Name(j.Name)
	j.Name = qualified.Join(name, j.Namespace)
	j.renameDefaults(name, j.kafkaName())
	j.renameDefaults(j.KafkaPrefix+name, j.kafkaName()) // in a copy of a deployed version
}

// kafkaName returns the default consumer group, without KafkaPrefix. That of a qualified job starts
// with its namespace, to match policies such as "red-*". It ends with a hash, because every
// separator that Kafka allows can also be part of a name. Deployed jobs depend on this exact form.
func (j *Job) kafkaName() string {
	name, namespace := qualified.Split(j.Name)
	if namespace == "" {
		return name
	}
	sum := sha256.Sum256([]byte(j.Name))
	hash := fmt.Sprintf("-%x", sum[:4])
	return fmt.Sprintf("%.*s%s", maxJobNameBytes-len(hash), namespace+"-"+name, hash)
}

// renameDefaults replaces the consumer groups and dead-letter topics that derive from a name.
func (j *Job) renameDefaults(from, to string) {
	rename := func(name *string, suffix string) {
		if *name == from+suffix {
			*name = to + suffix
		}
	}
	j.Modules, j.Ingresses = slices.Clone(j.Modules), slices.Clone(j.Ingresses)
	for i := range j.Modules {
		rename(&j.Modules[i].DeadLetter, deadLetterSuffix)
	}
	for i := range j.Ingresses {
		in := &j.Ingresses[i]
		rename(&in.Invalid.DeadLetter, deadLetterSuffix)
		if in.Start.Type != groupOffsets {
			rename(&in.Group, "")
		}
	}
}
