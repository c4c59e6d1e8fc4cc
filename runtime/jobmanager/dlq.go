package jobmanager

import (
	"context"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager/internal/deadletters"
)

// DeadLetters lists a job's newest dead letters, the latest last. If the job is running, they have
// the results of their redrives.
func (m *Manager) DeadLetters(ctx context.Context, name string, limit int) ([]DeadLetterView, error) {
	return m.letters.DeadLetters(ctx, name, limit)
}

// Redrive sends the dead letters with the given IDs, or all if there are none, to their functions
// again. A message whose redrive succeeded never runs twice.
func (m *Manager) Redrive(ctx context.Context, name string, ids []string) (RedriveView, error) {
	return m.letters.Redrive(ctx, name, ids)
}

// DeleteDeadLetters deletes the dead letters with the given IDs, or all if there are none. A letter
// in Kafka stays in its topic, but is no longer listed, counted or redriven.
func (m Manager) DeleteDeadLetters(ctx context.Context, job string, ids []string) (DeletedLetters, error) {
	return m.letters.DeleteDeadLetters(ctx, job, ids)
}

// ParseLetter returns a copy of the dead letter in a record of a dead-letter topic.
func ParseLetter(id string, r router.Record) Letter { return deadletters.Parse(id, r) }
