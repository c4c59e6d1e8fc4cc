package cronio

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"log/slog"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// clockLook is how long a timer is trusted, which stands still while a machine sleeps and does not follow a clock that is set.
const clockLook = time.Minute

// Config is what an Ingress is made of. All but Positions is required.
type Config struct {
	Job       string // with the id, what a schedule's jitter comes from
	Schedule  functions.Schedule
	Positions []router.Position // in the checkpoint
	Log       *slog.Logger
}

// Ingress delivers the runs of one schedule. All fields but the channels belong to the goroutine that polls.
type Ingress struct {
	schedule functions.Schedule
	table    *functions.Timetable
	delay    time.Duration // jitter: of every run
	log      *slog.Logger

	start    router.Position
	position router.Position
	due      time.Time // of the next run, delay included; zero: none is left
	fetch    router.Fetch

	alarm chan time.Time // capacity 1: due, for Run
	ready chan struct{}  // capacity 1
}

// OpenIngress makes the ingress of a schedule. Without a position it begins now, and also when the one of the checkpoint
// belongs to other times: what these would have been before is not owed.
func OpenIngress(c Config) (*Ingress, error) {
	table, err := functions.ParseTimetable(c.Schedule.Schedule, c.Schedule.TimeZone)
	if err != nil {
		return nil, fmt.Errorf("schedule %s: %w", c.Schedule.ID, err)
	}
	i := &Ingress{schedule: c.Schedule, table: table, log: c.Log, alarm: make(chan time.Time, 1), ready: make(chan struct{}, 1)}
	if c.Schedule.Jitter > 0 {
		i.delay = time.Duration(functions.Hash([]byte(c.Job+"\x00"+c.Schedule.ID)) % uint64(c.Schedule.Jitter)).Truncate(time.Millisecond)
	}
	now := time.Now()
	i.start = router.Position{
		Partition: router.Partition{Ingress: c.Schedule.ID, Topic: c.Schedule.ID}, TopicID: fingerprint(&c.Schedule),
		Offset: now.UnixMilli(), LeaderEpoch: -1,
	}
	for _, p := range c.Positions {
		if p.Partition == i.start.Partition && p.TopicID == i.start.TopicID {
			i.start = p
		}
	}
	if ahead := time.UnixMilli(i.start.Offset).Sub(now); ahead > clockLook {
		i.log.Warn("the clock is earlier than the schedule's last run; waiting for it to catch up", "schedule", c.Schedule.ID, "ahead", ahead)
	}
	i.moveTo(time.UnixMilli(i.start.Offset))
	return i, nil
}

// fingerprint tells whether a position belongs to the times of a schedule.
func fingerprint(s *functions.Schedule) [16]byte {
	sum := sha256.Sum256([]byte(s.Schedule + "\x00" + s.TimeZone))
	return [16]byte(sum[:16])
}

// Run gives the signal for each run. It is not the one who reads the clock for good, so that one signal too many does no harm.
func (i *Ingress) Run(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	var due time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case due = <-i.alarm:
		case <-timer.C:
		}
		wait := clockLook
		if !due.IsZero() {
			wait = min(wait, time.Until(due))
		}
		if wait <= 0 {
			select {
			case i.ready <- struct{}{}:
			default:
			}
			wait = clockLook // the next alarm comes when the run is taken
		}
		timer.Reset(wait)
	}
}

// Ready has a token when a run is due.
func (i *Ingress) Ready() <-chan struct{} { return i.ready }

// Due returns the time of the next run, including jitter, or zero if there is none.
func (i *Ingress) Due() time.Time { return i.due }

// Poll returns the runs that are due, in order.
func (i *Ingress) Poll(limit int) *router.Fetch {
	now := time.Now()
	if i.due.IsZero() || now.Before(i.due) {
		i.fetch.Records = nil
		return nil
	}
	runs, decided := i.owed(now.Add(-i.delay), max(limit, 1))
	i.moveTo(decided)
	i.fetch = router.Fetch{Partition: i.position.Partition, Records: make([]router.Record, 0, len(runs)), Next: i.position, HighWater: i.position.Offset}
	for _, run := range runs {
		i.fetch.Records = append(i.fetch.Records, router.Record{Key: []byte(i.schedule.Key), Value: i.value(run), Time: run.UnixMilli(), Offset: run.UnixMilli()})
	}
	return &i.fetch
}

// moveTo goes on behind a time.
func (i *Ingress) moveTo(decided time.Time) {
	i.position = i.start
	i.position.Offset = decided.UnixMilli()
	if i.due = i.table.Next(decided); !i.due.IsZero() {
		i.due = i.due.Add(i.delay)
	}
	select {
	case <-i.alarm:
	default:
	}
	i.alarm <- i.due // there is room: nobody else sends
}

// Run is the value of a run's message when the schedule names no other.
type Run struct {
	Schedule string    `json:"schedule"`
	Time     time.Time `json:"time"` // for which it was planned
}

func (i *Ingress) value(run time.Time) []byte {
	if i.schedule.Value != "" {
		return []byte(i.schedule.Value)
	}
	value, err := json.Marshal(Run{i.schedule.ID, run})
	if err != nil {
		panic(fmt.Sprintf("cronio: encode run at %v: %v", run, err)) // a year beyond 9999
	}
	return value
}

// Positions is where the schedule starts: it is known from the beginning.
func (i *Ingress) Positions() ([]router.Position, bool) { return []router.Position{i.start}, true }

// Done never holds: a schedule has no end.
func (i *Ingress) Done() bool { return false }

// Committed has nobody to tell.
func (i *Ingress) Committed([]router.Position) {}
