package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/jobmanager/internal/smallfile"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// retiredPrefix has a file for each plain name that a deleted job used in Kafka. Its consumer
	// group and dead-letter topic outlive its tombstone, so the file keeps its namespace.
	retiredPrefix   = "retired/"
	retiredWord     = "weir-retired" // of checkpoint.SealText
	retiredFormat   = 1
	maxRetiredBytes = 1024
)

// KafkaOwner returns the namespace to which the Kafka names that derive from a plain job ID belong,
// or "" if no current or deleted job has used them.
func (g *Registry) KafkaOwner(ctx context.Context, job string) (string, error) {
	r, err := g.Newest(ctx, job)
	if err != nil && !errors.Is(err, checkpoint.ErrNotExist) { // the tombstone may just have expired
		return "", err
	}
	if r != nil && r.kafkaOwner() != "" {
		return r.kafkaOwner(), nil
	}
	name := retiredPrefix + job
	body, err := smallfile.Read(ctx, g.storage, name, maxRetiredBytes)
	if errors.Is(err, checkpoint.ErrNotExist) {
		return "", nil
	}
	if err == nil {
		body, _, err = checkpoint.OpenText(retiredWord, retiredFormat, body)
	}
	if err != nil {
		return "", fmt.Errorf("read %s: %w", name, err)
	}
	return strings.TrimSpace(string(body)), nil
}

// kafkaOwner returns the job's namespace if it has used Kafka under its plain name. A qualified job
// does that with an ingress that starts from the offsets of its default group.
func (r *Record) kafkaOwner() (namespace string) {
	name := qualified.Name(r.Name)
	plainGroup := func(in functions.Ingress) bool { return in.Kafka() && in.Group == name }
	for i := range r.Versions {
		job := &r.Versions[i].Job
		if job.UsesKafka() && !shadow.IsFork(r.Name) && (name == r.Name || slices.ContainsFunc(job.Ingresses, plainGroup)) {
			namespace = job.Namespace
		}
	}
	return namespace
}

// retire records the owner of a tombstone. The first owner of a name stays.
func (g *Registry) retire(ctx context.Context, r Tombstone) error {
	namespace := r.kafkaOwner
	if namespace == "" {
		return nil
	}
	err := smallfile.Write(ctx, g.storage, retiredPrefix+qualified.Name(r.Name), checkpoint.SealText(retiredWord, retiredFormat, []byte(namespace+"\n")))
	if err != nil && !errors.Is(err, checkpoint.ErrExists) {
		return fmt.Errorf("record the namespace of deleted job %s: %w", r.Name, err)
	}
	return nil
}
