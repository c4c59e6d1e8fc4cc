package kafkaio

import (
	"context"
	"maps"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/admin"
)

// Load implements router.Loader. The initial data ends at the high watermarks that the partitions
// have just after the first call. The last stable offset would omit committed records that follow
// an open transaction.
func (i *Ingress) Load() router.Load {
	load, complete := i.initial()
	load.Done = load.Done && complete
	return load
}

// Backlog implements router.Backlogger. Unlike Load, it does not wait for a topic to be created.
func (i *Ingress) Backlog() router.Load {
	load, _ := i.initial()
	return load
}

// initial returns the progress toward initialEnds, and whether those cover all named topics.
func (i *Ingress) initial() (load router.Load, complete bool) {
	i.awaiting.Do(func() {
		close(i.awaited)
		token(i.used)
	})
	i.mu.Lock()
	defer i.mu.Unlock()
	var remaining int64
	for src, end := range i.initialEnds {
		if !src.deleted {
			remaining += max(end-src.unpolled(), 0)
		}
	}
	return router.Load{Done: i.initialEnds != nil && remaining == 0, Remaining: remaining}, i.initialAll
}

// unpolled returns the first offset that Poll has not passed.
func (s *source) unpolled() int64 { return max(s.polled.Load(), s.start.Offset) }

// initialWatcher maintains Ingress.initialEnds. It sends no request unless Load or Backlog is called.
type initialWatcher struct{ in *Ingress }

func (w initialWatcher) run(ctx context.Context) error {
	select {
	case <-w.in.awaited:
	case <-ctx.Done():
		return nil
	}
	for {
		if w.findEnds(ctx) {
			if err := w.awaitEnds(ctx); err != nil || w.in.initialAll { // only this goroutine writes it
				return err
			}
		}
		if !backoff.Sleep(ctx, goneInterval) {
			return nil
		}
	}
}

// awaitEnds returns after Poll has reached initialEnds.
func (w initialWatcher) awaitEnds(ctx context.Context) error {
	if w.in.Backlog().Done {
		token(w.in.ready)
		return nil
	}
	cl, err := w.in.libraryClient() // the ingress's own client can fetch only through package bypass
	if err != nil {
		return err
	}
	defer cl.Close()
	for {
		before := w.in.Backlog()
		token(w.in.ready)
		if before.Done || !backoff.Sleep(ctx, emptyFor) {
			return nil
		}
		if w.in.Backlog() == before {
			w.trimEmptyTails(ctx, cl)
		}
	}
}

// findEnds reports whether it has set the ends of the task's partitions. If a named topic is missing,
// it does that once more after all exist. Discovery and fetching report the cause of a failure.
func (w initialWatcher) findEnds(ctx context.Context) bool {
	select {
	case <-w.in.Survey():
	case <-ctx.Done():
		return false
	}
	w.in.mu.Lock()
	exist := w.in.bounds.all
	w.in.mu.Unlock()
	ends := map[*source]int64{}
	found := func(src *source, end int64) { ends[src] = min(end, src.limit()) }
	if !exist && w.in.initialEnds != nil || endWatcher(w).listEnds(ctx, readUncommitted, found) != nil {
		return false
	}
	w.in.mu.Lock()
	defer w.in.mu.Unlock()
	w.in.initialEnds, w.in.initialAll = ends, exist
	return true
}

// trimEmptyTails lowers the ends that no fetch will reach, because compaction has removed the last
// records before them.
func (w initialWatcher) trimEmptyTails(ctx context.Context, cl *kgo.Client) {
	w.in.mu.Lock()
	waiting := maps.Clone(w.in.initialEnds)
	maps.DeleteFunc(waiting, func(src *source, end int64) bool {
		return src.deleted || src.at.offset >= end || src.at.offset > src.unpolled()
	})
	w.in.mu.Unlock()
	for src, end := range waiting {
		key, at := src.key(), src.unpolled()
		until := map[int32]int64{key.id: end}
		err := admin.RemoveExhausted(ctx, cl, &admin.Consumption{Topic: key.topic}, map[int32]int64{key.id: at}, until)
		if err == nil && len(until) == 0 { // after an error, the next round tries again
			w.in.mu.Lock()
			w.in.initialEnds[src] = at
			w.in.mu.Unlock()
		}
	}
}
