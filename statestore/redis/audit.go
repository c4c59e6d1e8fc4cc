package redis

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// watchInterval leaves time to refill Redis within a minute of a loss.
const watchInterval = 15 * time.Second

// Audit compares a job's marks with its latest manifest. It counts the key groups that are missing
// or older, and those of another writer. ended says that the manifest's attempt has ended; until
// then, only Backend.Watch can tell whether Redis has all of its writes.
func (s *Store) Audit(ctx context.Context, m *checkpoint.Manifest, ended bool) (outdated, foreign int, err error) {
	return s.audit(ctx, m, m.Writers, ended)
}

// audit accepts any token if writers is empty, as it is under a JobManager of an earlier release.
func (s *Store) audit(ctx context.Context, m *checkpoint.Manifest, writers []checkpoint.Attempt, ended bool) (outdated, foreign int, err error) {
	marks, err := s.marks(ctx, m.KeyGroups, func(i int) string { return keyOf(m.UID, i) })
	for _, mark := range marks {
		v, ok := parseMark(mark)
		// Earlier releases write neither a token nor an end, and m lists only recent tokens.
		listed := v.token != "" && len(writers) > 0 && v.attempt >= writers[0].Number
		switch {
		case mark == "":
			outdated++
		case !ok || v.attempt > m.Attempt || listed && !slices.Contains(writers, checkpoint.Attempt{Number: v.attempt, Token: v.token}):
			foreign++
		case v.attempt < m.Attempt || ended && v.token != "" && !v.ended:
			outdated++
		}
	}
	return outdated, foreign, err
}

// ForgetOwn is Forget, unless another writer has some of the job's key groups. Then it removes
// nothing, and returns their number. It uses the same fields of m as Audit.
func (s *Store) ForgetOwn(ctx context.Context, m *checkpoint.Manifest) (foreign int, err error) {
	writers := m.Writers
	if len(writers) == 0 { // the job cannot show that any token is its own
		writers = []checkpoint.Attempt{{}}
	}
	if _, foreign, err = s.audit(ctx, m, writers, true); err != nil || foreign > 0 {
		return foreign, err
	}
	return 0, s.Forget(ctx, m.UID)
}

// Described reports whether other readers can find all of these states; see Describe.
func (s *Store) Described(ctx context.Context, job string, states []functions.StateKey) (bool, error) {
	fields := []string{"groups"}
	for _, state := range states {
		fields = append(fields, indexField(state))
	}
	found, err := s.client.HMGet(ctx, indexKey(job), fields...).Result()
	if err != nil {
		return false, s.failure("read index", err)
	}
	return !slices.Contains(found, nil), nil
}

// marks reads the marks of n keys. A missing one is empty.
func (s *Store) marks(ctx context.Context, n int, key func(int) string) ([]string, error) {
	pipe, reads, marks := s.client.Pipeline(), make([]*redis.SliceCmd, n), make([]string, n)
	for i := range reads {
		reads[i] = pipe.HMGet(ctx, key(i), markField)
	}
	if _, err := pipe.Exec(ctx); err != nil {
		return nil, s.failure("read marks", err)
	}
	for i, read := range reads {
		marks[i], _ = read.Val()[0].(string)
	}
	return marks, nil
}

// Watch returns an error if Redis goes back to an earlier write of this attempt, which an idle task
// would not notice. It returns nil when ctx ends.
func (b *Backend) Watch(ctx context.Context) error {
	for backoff.Sleep(ctx, watchInterval) {
		if err := b.checkWrites(ctx); err != nil {
			return fmt.Errorf("redis %s: %w", b.store.name, err)
		}
	}
	return nil
}

func (b *Backend) checkWrites(ctx context.Context) error {
	written := make([]uint64, len(b.groups))
	for i := range written {
		written[i] = b.groups[i].written.Load()
	}
	// An error is ignored, because a restart cannot end an outage.
	marks, _ := b.store.marks(ctx, len(written), func(i int) string { return b.groups[i].key })
	for i, mark := range marks {
		if v, ok := parseMark(mark); ok && b.groups[i].owns(v) && v.writes < written[i] {
			return b.groups[i].refused(mark)
		}
	}
	return nil
}

// markEnd lets Audit tell the attempt's last state from its earlier ones. An epoch in the backlog
// may have been committed without notice, and so prevents the mark.
func (b *Backend) markEnd(ctx context.Context) error {
	if int(b.synced.Load()) < len(b.groups) || !b.backlog.empty() {
		return nil
	}
	pipe := b.store.client.Pipeline()
	for i := range b.groups {
		g := &b.groups[i]
		pipe.Eval(ctx, endScript, []string{g.key}, g.attempt, g.written.Load(), g.token)
	}
	_, err := pipe.Exec(ctx)
	return err
}
