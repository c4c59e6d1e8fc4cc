package window

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

func calendarSpec(unit, zone string, offset time.Duration) abi.Windows {
	return abi.Windows{Kind: abi.WindowCalendar, Size: 1, Slide: 1, Unit: unit, Zone: zone, Offset: offset.Milliseconds()}
}

func millis(t *testing.T, text string) int64 {
	t.Helper()
	at, err := time.Parse("2006-01-02T15:04Z07:00", text)
	if err != nil {
		t.Fatal(err)
	}
	return at.UnixMilli()
}

func TestCalendarBounds(t *testing.T) {
	for _, c := range []struct {
		unit, zone string
		offset     time.Duration
		start, end string
	}{
		{"day", "Europe/Berlin", 0, "2024-03-31T00:00+01:00", "2024-04-01T00:00+02:00"},
		{"day", "Europe/Berlin", 0, "2024-10-27T00:00+02:00", "2024-10-28T00:00+01:00"},
		{"day", "Europe/Berlin", 150 * time.Minute, "2024-03-31T03:30+02:00", "2024-04-01T02:30+02:00"},
		{"day", "Europe/Berlin", 150 * time.Minute, "2024-10-27T02:30+02:00", "2024-10-28T02:30+01:00"},
		{"day", "America/Sao_Paulo", 0, "2018-11-04T01:00-02:00", "2018-11-05T00:00-02:00"}, // no midnight
		{"day", "America/Havana", 0, "2024-11-03T00:00-04:00", "2024-11-04T00:00-05:00"},    // two midnights
		{"day", "Pacific/Apia", 0, "2011-12-29T00:00-10:00", "2011-12-31T00:00+14:00"},
		{"day", "Pacific/Apia", 0, "2011-12-31T00:00+14:00", "2012-01-01T00:00+14:00"},
		{"week", "Australia/Lord_Howe", 0, "2024-09-30T00:00+10:30", "2024-10-07T00:00+11:00"},
		{"week", "America/New_York", -24 * time.Hour, "2024-03-10T00:00-05:00", "2024-03-17T00:00-04:00"},
		{"month", "Asia/Kathmandu", 0, "2024-02-01T00:00+05:45", "2024-03-01T00:00+05:45"},
		{"quarter", "Europe/London", 0, "2100-01-01T00:00Z", "2100-04-01T00:00+01:00"},
		{"year", "UTC", 0, "2024-01-01T00:00Z", "2025-01-01T00:00Z"},
	} {
		a, start, end := newAddress(t, calendarSpec(c.unit, c.zone, c.offset)), millis(t, c.start), millis(t, c.end)
		a.op.Watermark = start - 1
		a.add(1, start-1)
		a.add(2, start)
		a.add(3, end-1)
		a.add(4, end)
		a.op.Watermark = end - 2
		a.expect("late 1")
		a.op.Watermark++
		a.expect(result{start, end, OnTime, []int{2, 3}}.String())
	}
}

func TestCalendarDaysMatchLocalDates(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	for _, zone := range []string{"America/Santiago", "Asia/Beirut", "Africa/Casablanca", "Pacific/Kiritimati", "Atlantic/Azores", "Africa/Monrovia"} {
		o := &newAddress(t, calendarSpec("day", zone, 0)).op
		day := func(at int64) int { return time.UnixMilli(at).In(o.calendar().zone).YearDay() }
		for at := int64(0); at < 60*365*dayMillis; at += r.Int64N(2 * dayMillis) {
			if s, d := o.Assign(at), day(at); day(s.From) != d || day(s.To-1) != d || day(s.From-1) == d || day(s.To) == d {
				t.Fatalf("%s: %d is assigned to %+v", zone, at, s)
			}
		}
	}
}

func TestSlidingCalendarOverASkippedDay(t *testing.T) {
	spec := calendarSpec("day", "Pacific/Apia", 0)
	spec.Size = 2
	a, at := newAddress(t, spec), millis(t, "2011-12-29T00:00-10:00")
	a.add(1, at)
	a.op.Watermark = maxTime
	a.expect(result{at - dayMillis, at + dayMillis, OnTime, []int{1}}.String())
	a.expectEmpty()
}

func TestInvalidCalendars(t *testing.T) {
	for want, spec := range map[string]abi.Windows{
		`time zone "Local"`:         calendarSpec("day", "Local", 0),
		`time zone ""`:              calendarSpec("day", "", 0),
		`time zone "Europe"`:        calendarSpec("day", "Europe", 0),
		`time zone "europe/berlin"`: calendarSpec("day", "europe/berlin", 0),
		"unit must be":              calendarSpec("fortnight", "UTC", 0),
		"shorter than 24h":          calendarSpec("day", "UTC", 24*time.Hour),
		"size is 11 years":          {Kind: abi.WindowCalendar, Size: 11, Slide: 1, Unit: "year", Zone: "UTC"},
		"only calendar windows":     {Kind: abi.WindowSession, Size: 1, Zone: "UTC"},
	} {
		if err := Validate(&spec); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", spec, err, want)
		}
	}
}
