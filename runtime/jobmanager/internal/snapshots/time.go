package snapshots

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// clockSkew is how far a client's clock may be ahead. A later time probably lacks its zone.
const clockSkew = time.Minute

// Moment is a retained checkpoint or a restore point.
type Moment struct {
	Checkpoint uint64    `json:"checkpoint"`
	Time       time.Time `json:"time" doc:"When the checkpoint was committed."`
	Kept       bool      `json:"kept" doc:"True for a restore point. Any other checkpoint may be deleted within seconds."`
}

func (m Moment) String() string {
	kind := "checkpoint"
	if m.Kept {
		kind = "restore point"
	}
	return fmt.Sprintf("%s %d of %s", kind, m.Checkpoint, FormatTime(m.Time))
}

// FormatTime returns a text that selects the checkpoint of that time.
func FormatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05.000 UTC") }

var (
	absoluteTime = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)?[T ]?(?:(\d?\d:\d\d)(:\d\d(?:[.,]\d+)?)?)? ?(\S*)$`)
	ageTerm      = regexp.MustCompile(`^(\d{1,9}(?:\.\d+)?) ?(ms|s(?:ec(?:ond)?s?)?|m(?:in(?:ute)?s?)?|h(?:ours?)?|d(?:ays?)?) ?`)
	ageUnits     = map[byte]time.Duration{'s': time.Second, 'm': time.Minute, 'h': time.Hour, 'd': 24 * time.Hour}
)

// IsTime reports whether a text is meant as a time. Only a date can also be a savepoint's name.
func IsTime(text string) bool {
	_, err := time.Parse(time.DateOnly, text)
	return err == nil || strings.ContainsAny(text, " :")
}

// parseTime defaults to UTC, so that a time can be copied from the output of any command.
func parseTime(text string, now time.Time) (time.Time, bool) {
	if age, ok := strings.CutSuffix(text, " ago"); ok {
		return subtractAge(now, age)
	}
	match := absoluteTime.FindStringSubmatch(text)
	if match == nil || match[1]+match[2] == "" {
		return now, false
	}
	zone, err := parseZone(match[4])
	if err != nil {
		return now, false
	}
	date := cmp.Or(match[1], now.In(zone).Format(time.DateOnly))
	t, err := time.ParseInLocation(time.DateTime, date+" "+cmp.Or(match[2], "00:00")+cmp.Or(match[3], ":00"), zone)
	return t, err == nil
}

// ParseTime reads a time in any form that AtTime accepts.
func ParseTime(text string) (time.Time, bool) { return parseTime(strings.TrimSpace(text), time.Now()) }

func parseZone(name string) (*time.Location, error) {
	for _, layout := range []string{"Z07:00", "Z0700", "Z07"} {
		if t, err := time.ParseInLocation(layout, name, time.UTC); err == nil {
			return t.Location(), nil
		}
	}
	if name != "" && name != "UTC" && !strings.Contains(name, "/") {
		return nil, errors.New("ambiguous time zone")
	}
	return time.LoadLocation(name)
}

func subtractAge(t time.Time, age string) (time.Time, bool) {
	for {
		term := ageTerm.FindStringSubmatch(age)
		if term == nil {
			return t, false
		}
		n, _ := strconv.ParseFloat(term[1], 64) // the pattern has checked it
		unit := ageUnits[term[2][0]]
		if term[2] == "ms" {
			unit = time.Millisecond
		}
		t, age = t.Add(-time.Duration(min(n*float64(unit), 1<<62))), age[len(term[0]):]
		if age == "" {
			return t, true
		}
	}
}

// AtTime returns the newest retained checkpoint or restore point that is not after a time. It
// refuses one that a restore or an edit had replaced by then.
func AtTime(ctx context.Context, h *master.Handle, text string) (Moment, error) {
	none := func(format string, args ...any) (Moment, error) {
		return Moment{}, status.Error(status.NotFound, "unknown-checkpoint", "no such checkpoint", fmt.Sprintf(format, args...))
	}
	at, ok := parseTime(strings.TrimSpace(text), time.Now())
	if !ok {
		return none(`%q is not a time; write it like "10m ago", "14:30", "2026-03-01 14:30 Europe/Berlin" or 2026-03-01T14:30:00Z`, text)
	}
	if time.Until(at) > clockSkew {
		return none(`%s is in the future; a time is in UTC unless it has a zone, as in "14:30 +02:00"`, FormatTime(at))
	}
	info, err := h.InspectPoints(ctx)
	if err != nil {
		return Moment{}, err
	}
	var best, next Moment
	isAfter := func(m Moment) bool {
		after := m.Time.Truncate(time.Millisecond).After(at)
		if after && (next.Checkpoint == 0 || m.Checkpoint < next.Checkpoint) {
			next = m
		} else if !after && m.Checkpoint > best.Checkpoint {
			best = m
		}
		return after
	}
	for _, p := range info.Record.Points {
		isAfter(Moment{p.Checkpoint, p.Time, true})
	}
	switch err := searchLog(ctx, info.Log, isAfter); {
	case err != nil:
		return best, err
	case best.Checkpoint != 0:
		for _, w := range info.Record.Rewrites {
			uncommitted := info.Manifest != nil && w.Checkpoint > info.Manifest.Number
			if w.Checkpoint > best.Checkpoint && !uncommitted && !w.Time.Truncate(time.Millisecond).After(at) {
				return none("job %s keeps no state from %s: a restore or an import replaced the state of %s at %s, and its result is not kept\n"+
					"choose a point by its number; see weir restore-points list %[1]s", h.Name, FormatTime(at), best, FormatTime(w.Time))
			}
		}
		return best, nil
	case next.Checkpoint == 0:
		return none("job %s has no checkpoint yet", h.Name)
	}
	return none("job %s keeps no state from %s or earlier; the oldest is %s\nto keep more, set restorePoints.every: docs/reference/restore.md", h.Name, FormatTime(at), next)
}

// searchLog bisects the log, so isAfter sees the checkpoints on both sides of its boundary.
func searchLog(ctx context.Context, log *checkpoint.Log, isAfter func(Moment) bool) error {
	numbers, failed := log.List(ctx)
	_ = sort.Search(len(numbers), func(i int) bool {
		m, err := log.Get(ctx, numbers[i])
		if !errors.Is(err, checkpoint.ErrNotExist) { // otherwise it was swept, like all before it
			failed = cmp.Or(failed, err)
		}
		return err == nil && isAfter(Moment{Checkpoint: m.Number, Time: m.Time})
	})
	return failed
}
