package deadletters

import (
	"context"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/internal/shadow"
)

// address returns a zero function if the letter has none.
func (l *Letter) address() (functions.TypeName, []byte) {
	function, _ := functions.ParseTypeName(l.Function)
	return function, []byte(l.Key)
}

// erasedBy reports whether the letter's key was erased after the letter was written.
func (l *Letter) erasedBy(ledger *erased.Ledger) bool {
	return ledger != nil && slices.ContainsFunc(ledger.Of(l.address()), func(e *erased.Erasure) bool { return !l.Time.After(e.Time) })
}

// InTopics visits a job's letters in Kafka with their addresses.
func (s *Service) InTopics(ctx context.Context, job string, visit func(deadletter.Ref, functions.TypeName, []byte)) error {
	r, err := s.open(ctx, job)
	if err != nil || !r.external() || shadow.IsFork(job) {
		return err
	}
	if err := s.Policy.Admit(&r.job, nil); err != nil { // reading uses the job's brokers and secrets
		return err
	}
	r.erased = nil // an earlier erasure may have hidden letters without marking them
	return r.eachInTopics(ctx, func(l *Letter) error {
		function, key := l.address()
		visit(l.ref(), function, key)
		return nil
	})
}
