package cdc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/internal/feed"
)

// pacing has the intervals and limits that tests shorten.
type pacing struct {
	status time.Duration // between confirmations to the server
	verify time.Duration // between checks of the catalog, which also advance an idle slot
	// hold is how long a scan keeps its snapshot and locks, and a blocked stream its connection.
	hold time.Duration
	// silence is how long a WAL sender may ignore requests for a reply.
	silence time.Duration
	// wakeBytes of unrelated WAL wake a sleeping job, because only a checkpoint advances its slot.
	wakeBytes uint64
}

var defaultPacing = pacing{status: time.Second, verify: 10 * time.Second, hold: time.Minute, silence: 30 * time.Second, wakeBytes: 256 << 20}

// ingress is one task's view of the tables. It does nothing in all tasks but one.
type ingress struct {
	source
	pacing   pacing
	log      *slog.Logger
	warnings feed.Warnings
	key      *keyExpression

	job         string
	slot        string
	publication publication
	watching    bool // for a sleeping job, so it must not change the database

	silences int // WAL senders that were replaced since the last progress

	backlogAwaited atomic.Bool
	backlogEnd     pglogrepl.LSN // the end of the log when the first stream started

	start     []router.Position // empty in the other tasks
	out       *output
	polled    chan struct{}
	committed atomic.Pointer[router.State]
	delay     atomic.Pointer[delay]
}

// delay is a cause of waiting, which is reported from a given time on.
type delay struct {
	cause string
	from  time.Time
}

func open(env connector.Env, r *router.IngressRequest) (router.Ingress, error) {
	s := r.Spec.Settings
	at := firstPosition(s)
	start := router.Position{Partition: router.Partition{Ingress: s.ID, Topic: r.Spec.Topics[0].Topic}, LeaderEpoch: -1, State: at.encode()}
	for _, p := range r.Positions {
		if p.Partition == start.Partition {
			start = p
		}
	}
	stored, err := decodePosition(start.State)
	if err != nil {
		return nil, err
	}
	if stored.Snapshot >= at.Snapshot {
		at = stored
	}
	if at.Last.LSN == 0 && at.LSN != 0 {
		at.Last = commit{LSN: at.LSN, Unknown: true}
	}
	in := &ingress{
		source: source{env, s}, job: r.Job, pacing: defaultPacing, log: r.Log, warnings: feed.Warnings{Log: r.Log, Input: s.ID},
		slot: slotName(router.Reservation{Job: r.Job, JobUID: r.JobUID, Ingress: s}), watching: r.JobUID == "",
		out: newOutput(r.Spec, start, at), polled: make(chan struct{}, 1),
	}
	if in.key, err = newKeyExpression(r.Spec); err != nil {
		return nil, err
	}
	if in.watching {
		in.slot = at.Slot
	}
	in.publication = publication{name: cmp.Or(s.Text("publication"), in.slot), own: s.Text("publication") == ""}
	in.committed.Store(new(at.encode()))
	if int(crc32.ChecksumIEEE([]byte(s.ID))%uint32(r.Tasks)) == r.Task {
		in.start = []router.Position{start}
	}
	return in, nil
}

// Run starts at the first poll, so an ingress that waits for another holds no snapshot meanwhile.
func (in *ingress) Run(ctx context.Context) error {
	select {
	case <-in.polled:
	case <-ctx.Done():
	}
	for failures := 1; len(in.start) > 0 && ctx.Err() == nil; failures++ {
		before := in.out.sent.place
		err := runSession(ctx, in)
		switch _, missed := errors.AsType[gap](err); {
		case ctx.Err() != nil || errors.Is(err, errWake):
			return nil
		case missed:
			return fmt.Errorf("%w. %s", err, in.remedies())
		case sqlState(err) == invalidPassword || sqlState(err) == invalidAuthorization:
			return fmt.Errorf("%w: %w", router.ErrAuth, err)
		case permanent(err):
			return fmt.Errorf("%w: %w", router.ErrUnreadable, err)
		case in.out.sent.place != before || failures == 1:
			failures = 1
			in.log.Warn("ingress paused; retrying", "ingress", in.settings.ID, "err", err)
		}
		in.delay.Store(&delay{cause: "is paused: " + err.Error()})
		backoff.Sleep(ctx, backoff.Delay(50*time.Millisecond, 5*time.Second, failures))
	}
	<-ctx.Done()
	return nil
}

// remedies says what to do if the job's rows differ from the tables.
func (in *ingress) remedies() string {
	return fmt.Sprintf("To discard the job's state and rebuild it from a new snapshot, run: weir restart %s --rebuild --yes. "+
		"To read a snapshot into the existing state, so that rows repeat and deletes are missed, run: weir restart %[1]s --snapshot %s=%d",
		in.job, in.settings.ID, in.out.sent.Snapshot+1)
}

// warnOutdated raises a warning that outlasts deployments.
func (in *ingress) warnOutdated(subject, cause string) {
	in.warnings.Warn("rows-outdated", subject, "%s. %s. This warning stays until a rebuild or: weir jobs %s --dismiss", cause, in.remedies(), in.job)
}

func (in *ingress) Ready() <-chan struct{} { return in.out.queue.Ready() }

func (in *ingress) Poll(limit int) *router.Fetch {
	feed.Signal(in.polled)
	return in.out.queue.Poll(limit)
}

func (in *ingress) Positions() ([]router.Position, bool) { return in.start, true }

func (in *ingress) Done() bool { return false }

func (in *ingress) Committed(positions []router.Position) {
	for _, p := range positions {
		in.committed.Store(&p.State)
	}
}

// durable returns the position in the last checkpoint, unless a new snapshot has replaced it.
func (in *ingress) durable() position {
	p, err := decodePosition(*in.committed.Load())
	if err != nil || p.Snapshot != in.out.sent.Snapshot {
		return position{}
	}
	return p
}

func (in *ingress) Load() router.Load {
	if len(in.start) == 0 {
		return router.Load{Done: true}
	}
	return in.out.load
}

// Backlog implements router.Backlogger. The log has no count of its unread changes.
func (in *ingress) Backlog() router.Load {
	in.backlogAwaited.Store(true)
	return router.Load{Done: len(in.start) == 0 || in.out.backlogPolled, Remaining: in.out.load.Remaining}
}

func (in *ingress) Delay() string {
	if d := in.delay.Load(); d != nil && time.Now().After(d.from) {
		return "ingress " + in.settings.ID + " " + d.cause
	}
	return ""
}
