package kafkaio

import (
	"context"
	"time"
)

// patternSurveyInterval is the least time between two surveys of an ingress with a topic pattern,
// because each one fetches the metadata of the whole cluster.
const patternSurveyInterval = time.Second

// surveyedPerSecond limits the partition metadata that all tasks of an ingress fetch together. Each
// task's survey lists every partition, so a wide job would otherwise overload the brokers.
const surveyedPerSecond = 1_000_000

// Survey implements router.Surveyor.
func (i *Ingress) Survey() <-chan struct{} {
	done := make(chan struct{})
	i.mu.Lock()
	defer i.mu.Unlock()
	i.surveys = append(i.surveys, done)
	token(i.surveyed)
	token(i.used)
	return done
}

// surveyInterval returns the least time between a round of discovery and a survey.
func (r rules) surveyInterval(tasks, partitions int) time.Duration {
	paced := time.Duration(tasks*partitions) * (time.Second / surveyedPerSecond)
	if r.names() == nil {
		return max(patternSurveyInterval, paced)
	}
	return max(lookInterval, paced)
}

// survey runs a round of discovery, and completes the surveys that were requested before it.
func (i *Ingress) survey(ctx context.Context) (wait time.Duration, err error) {
	i.mu.Lock()
	requested := len(i.surveys)
	i.mu.Unlock()
	wait, err = i.round(ctx)
	token(i.fetched)
	if err == nil && requested > 0 && i.cfg.Ingress.Watermark.IdleTimeout > 0 {
		// A read_committed fetch does not return when a transaction writes.
		err = endWatcher{i}.listEnds(ctx, readUncommitted, func(src *source, end int64) { src.written = end })
	}
	if err != nil || requested == 0 {
		return wait, err
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, done := range i.surveys[:requested] {
		close(done)
	}
	i.surveys = i.surveys[requested:]
	token(i.ready)
	return wait, nil
}
