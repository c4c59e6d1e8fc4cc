package backups

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// retryDelay is the longest pause after a scheduled backup has failed.
	retryDelay = time.Minute
	// jobsPoll is how often an installation without jobs looks for its first one.
	jobsPoll = 5 * time.Second
)

// Run takes the scheduled backups until ctx ends. It needs the jobs to be loaded.
func (s *Service) Run(ctx context.Context) {
	for {
		pause, err := s.runDue(ctx)
		if err != nil && ctx.Err() == nil {
			s.Log.Warn("scheduled backup failed; retrying", "err", err)
			pause = retryDelay
			if s.Interval > 0 {
				pause = min(pause, s.Interval)
			}
		} else if s.Interval == 0 {
			return
		}
		if !backoff.Sleep(ctx, pause) {
			return
		}
	}
}

// runDue takes a backup if one is due, and returns the time until the next. It also loads the
// history, which the metrics need.
func (s *Service) runDue(ctx context.Context) (time.Duration, error) {
	own, err := s.history.load(ctx)
	if err != nil || s.Interval == 0 {
		return 0, err
	}
	// An empty backup would be the newest one just when an operator looks for one to restore.
	if !s.hasOwnJobs() {
		return min(jobsPoll, s.Interval), nil
	}
	// The time is in the future if another leader's clock was ahead.
	if wait := time.Until(own.Scheduled.Add(s.Interval)); wait > 0 && wait <= s.Interval {
		return wait, nil
	}
	b, err := s.create(ctx, "", "", true)
	if err != nil {
		return 0, err
	}
	if _, err := s.expire(ctx, "", s.Keep, func(b *backup.Backup) bool { return b.Scheduled || b.State == backup.Unfinished }); err != nil {
		s.Log.Warn("cannot delete old backups; retrying after the next one", "err", err)
	}
	return time.Until(b.Time.Add(s.Interval)), nil
}

// hasOwnJobs is false for a new installation, and for one that only rehearses a restore.
func (s *Service) hasOwnJobs() bool {
	return slices.ContainsFunc(s.Jobs.All(), func(h *master.Handle) bool { return !h.Unconfirmed() })
}

const (
	lastComplete = "weir.backup.last_complete_timestamp"
	failedJobs   = "weir.backup.failed_jobs"
)

// Declared returns the definitions of the metrics.
func Declared() []telemetry.Metric {
	return []telemetry.Metric{
		{Name: lastComplete, Kind: telemetry.Gauge, Unit: "s", Help: "Start of this installation's last backup that saved every job, as Unix time, or 0. Absent without jobs, or until a backup storage is set or used."},
		{Name: failedJobs, Kind: telemetry.Gauge, Help: "Jobs that the latest backup could not save."},
	}
}

// Measure registers the metrics with a meter.
func (s *Service) Measure(meter metric.Meter) {
	set := telemetry.NewSet(meter, Declared())
	last, failed := set.Gauge(lastComplete), set.Gauge(failedJobs)
	set.Observe(func(o metric.Observer) {
		if own := s.history.current.Load(); own != nil && (s.Storage != "" || own.Installation != "") && s.hasOwnJobs() {
			o.ObserveFloat64(last, float64(max(own.Complete.Unix(), 0)))
			o.ObserveFloat64(failed, float64(own.FailedJobs))
		}
	})
}

const historyPrefix = "backup-history/"

// summary is what an installation knows of backups. It is not part of a backup, so a restored
// installation never expires the backups of the original, or takes them for its own.
type summary struct {
	Sequence     uint64    `json:"sequence"`
	Installation string    `json:"installation"`
	Complete     time.Time `json:"complete,omitzero"`
	Scheduled    time.Time `json:"scheduled,omitzero"`
	FailedJobs   int       `json:"failedJobs,omitempty"`

	// Earlier releases drop these fields. Jobs then wait for a listing or a choice again.
	Others listing         `json:"others,omitzero"`
	Fates  map[string]fate `json:"fates,omitempty"` // by NAME@NAMESPACE
}

// history keeps the summary in the checkpoint storage, as numbered files of which the last counts.
type history struct {
	storage checkpoint.Storage
	mu      sync.Mutex // held while the storage is used
	current atomic.Pointer[summary]
}

func (h *history) load(ctx context.Context) (summary, error) {
	if own := h.current.Load(); own != nil {
		return *own, nil
	}
	return h.update(ctx, nil)
}

// begin gives the installation an ID, unless it has one.
func (h *history) begin(ctx context.Context) (summary, error) {
	if own, err := h.load(ctx); err != nil || own.Installation != "" {
		return own, err
	}
	return h.update(ctx, func(own *summary) {
		if own.Installation == "" {
			own.Installation = rand.Text()
		}
	})
}

func (h *history) finish(ctx context.Context, b *backup.Backup) error {
	_, err := h.update(ctx, func(own *summary) {
		own.FailedJobs = len(b.Failed)
		if b.State == backup.Complete {
			own.Complete = b.Time
		}
		if b.Scheduled {
			own.Scheduled = b.Time
		}
	})
	return err
}

// update reads the summary, and stores it again if change is not nil.
func (h *history) update(ctx context.Context, change func(*summary)) (own summary, _ error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	names, err := h.storage.List(ctx, historyPrefix)
	if err == nil && len(names) > 0 {
		err = readSealed(ctx, h.storage, names[len(names)-1], &own)
	}
	if errors.Is(err, checkpoint.ErrDamaged) {
		err = fmt.Errorf("%w; delete that file, after which the existing backups count as another installation's", err)
	}
	if err == nil && change != nil {
		change(&own)
		own.Sequence++
		err = writeSealed(ctx, h.storage, fmt.Sprintf("%s%016d", historyPrefix, own.Sequence), &own)
		for i := 0; err == nil && i < len(names); i++ {
			_ = h.storage.Delete(ctx, names[i]) // a leftover is ignored
		}
	}
	if err != nil {
		return own, fmt.Errorf("history of backups: %w", err)
	}
	h.current.Store(new(own))
	return own, nil
}
