package functions

import (
	"errors"
	"fmt"
	"strings"
	"time"

	cron "github.com/netresearch/go-cron"
)

// Timetable knows when a schedule is due. It is immutable.
//
// The library looks for times on a clock that never changes; what a change of clocks means is decided here, because every
// library decides it in its own way, and most run a nightly job twice or not at all.
type Timetable struct {
	times
	zone *time.Location
}

// times is one of two: an interval, or fields of a clock.
type times struct {
	every  time.Duration
	fields *cron.SpecSchedule
}

// minEvery is the resolution of schedules. Who needs more often has timers.
const minEvery = time.Second

const scheduleForms = `write minute, hour, day of month, month and day of week, such as "30 3 * * *", optionally preceded by seconds; or @daily, or "@every 10m"`

// scheduleFields are the fields with their ranges, as errors tell them.
var scheduleFields = [...]struct{ name, bounds string }{
	{"second", "0 to 59"}, {"minute", "0 to 59"}, {"hour", "0 to 23"}, {"day of month", "1 to 31"},
	{"month", "1 to 12 or JAN to DEC"}, {"day of week", "0 to 7 or SUN to SAT"},
}

// ParseTimetable reads five fields of a clock (minute, hour, day of month, month, day of week), six with seconds ahead, a
// name such as @daily, or an interval such as "@every 90s", which counts from 1970, so that nothing that happens to a job
// shifts it. zone is a name of the IANA database.
func ParseTimetable(schedule, zone string) (*Timetable, error) {
	times, err := parseTimes(schedule)
	if err != nil {
		return nil, fmt.Errorf("schedule %q: %w", schedule, err)
	}
	location, err := parseZone(zone)
	if err != nil {
		return nil, err
	}
	return &Timetable{times, location}, nil
}

func parseZone(name string) (*time.Location, error) {
	zone, err := time.LoadLocation(name)
	if err != nil || name == "" || name == "Local" { // which is another one on every machine
		return nil, fmt.Errorf("time zone %q is not known", name)
	}
	return zone, nil
}

func parseTimes(text string) (times, error) {
	if len(text) > cron.MaxSpecLength {
		return times{}, fmt.Errorf("it has %d bytes; the limit is %d", len(text), cron.MaxSpecLength)
	}
	if interval, ok := strings.CutPrefix(text, "@every "); ok {
		every, err := parseDuration(interval)
		switch {
		case err != nil:
			return times{}, err
		case every < minEvery:
			return times{}, fmt.Errorf("%v is shorter than %v", every, minEvery)
		case every%time.Second != 0:
			return times{}, fmt.Errorf("%v is not a whole number of seconds", every)
		}
		return times{every: every}, nil
	}
	parser := cron.MustNewParser(cron.SecondOptional | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor)
	parsed, err := parser.Parse(text)
	fields, isClock := parsed.(*cron.SpecSchedule)
	switch {
	case strings.Contains(text, "TZ="):
		return times{}, errors.New("set the time zone in the timeZone field")
	case err != nil:
		return times{}, wrongField(parser, text)
	case !isClock || fields.Next(time.Unix(0, 0).UTC()).IsZero():
		return times{}, errors.New("this date never occurs")
	}
	return times{fields: fields}, nil
}

// wrongField finds the field that cannot be read: the library does not name it.
func wrongField(parser cron.Parser, text string) error {
	written := strings.Fields(text)
	if strings.HasPrefix(text, "@") {
		return errors.New("unknown shorthand; supported are @hourly, @daily, @weekly, @monthly, @yearly and @every")
	}
	if len(written) != 5 && len(written) != 6 {
		return fmt.Errorf("it has %d fields; expected 5 or 6", len(written))
	}
	for i, field := range written {
		alone := strings.Fields("* * * * * *")
		at := i + len(alone) - len(written)
		alone[at] = field
		if _, err := parser.Parse(strings.Join(alone, " ")); err != nil {
			return fmt.Errorf("%s %q is invalid; the range is %s", scheduleFields[at].name, field, scheduleFields[at].bounds)
		}
	}
	return errors.New("invalid cron expression")
}

// Next is the first run after a moment, or the zero time when there is none.
//
// Where clocks change, a schedule for every hour goes by the clock: times that are skipped are left out, and those that come
// twice run twice, so that its runs stay as far apart as ever. One that names hours runs as often as on any other day: when
// its time is skipped, at the moment of the change; when it comes twice, the first time.
func (t *Timetable) Next(after time.Time) time.Time {
	if t.every > 0 {
		return time.Unix(0, 0).Add(after.Sub(time.Unix(0, 0)).Truncate(t.every) + t.every).In(t.zone)
	}
	const allHours = 1<<24 - 1
	hourly := t.fields.Hour&allHours == allHours
	at := after.In(t.zone)
	from := wallClock(at)
	for {
		start, end := at.ZoneBounds()
		if !hourly && !start.IsZero() {
			if before := wallClock(start.Add(-time.Second)); before.After(from) {
				from = before // the clock has shown these times before
			}
		}
		next := t.fields.Next(from)
		if next.IsZero() {
			return time.Time{}
		}
		run := at.Add(next.Sub(wallClock(at)))
		if end.IsZero() || run.Before(end) {
			return run
		}
		at = end.In(t.zone)
		if !hourly && next.Before(wallClock(at)) {
			return at
		}
		from = wallClock(at).Add(-time.Second)
	}
}

// wallClock is what the clocks of a zone show, on one that never changes.
func wallClock(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.Add(time.Duration(offset) * time.Second).UTC()
}
