package functions_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
)

func timetable(t *testing.T, schedule, zone string) *functions.Timetable {
	t.Helper()
	table, err := functions.ParseTimetable(schedule, zone)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// runs are the first n runs after a time on the clocks of a zone, as these show them.
func runs(t *testing.T, schedule, zone, after string, n int) (shown []string) {
	t.Helper()
	location, err := time.LoadLocation(zone)
	if err != nil {
		t.Fatal(err)
	}
	at, err := time.ParseInLocation("2006-01-02 15:04", after, location)
	if err != nil {
		t.Fatal(err)
	}
	table := timetable(t, schedule, zone)
	for range n {
		at = table.Next(at)
		shown = append(shown, at.Format("02 15:04 -07"))
	}
	return shown
}

func TestAScheduleKnowsItsRuns(t *testing.T) {
	for _, c := range []struct {
		schedule, zone, after string
		want                  []string
	}{
		{"30 3 * * *", "UTC", "2026-01-30 12:00", []string{"31 03:30 +00", "01 03:30 +00"}},
		{"0 30 3 * * *", "UTC", "2026-01-30 12:00", []string{"31 03:30 +00", "01 03:30 +00"}},
		{"0 9 * * MON-FRI", "Asia/Tokyo", "2026-01-30 12:00", []string{"02 09:00 +09", "03 09:00 +09"}},
		{"@daily", "Asia/Tokyo", "2026-01-30 12:00", []string{"31 00:00 +09", "01 00:00 +09"}},
		{"@every 90m", "UTC", "2026-01-30 12:00", []string{"30 13:30 +00", "30 15:00 +00"}},
		{"0 0 29 2 *", "UTC", "2026-01-30 12:00", []string{"29 00:00 +00", "29 00:00 +00"}},

		{"30 2 * * *", "Europe/Berlin", "2026-03-28 12:00", []string{"29 03:00 +02", "30 02:30 +02"}}, // there is no 02:30
		{"*/20 2 * * *", "Europe/Berlin", "2026-03-28 12:00", []string{"29 03:00 +02", "30 02:00 +02"}},
		{"0 2,3 * * *", "Europe/Berlin", "2026-03-28 12:00", []string{"29 03:00 +02", "30 02:00 +02"}},
		{"30 * * * *", "Europe/Berlin", "2026-03-29 01:00", []string{"29 01:30 +01", "29 03:30 +02"}},
		{"30 2 * * *", "Europe/Berlin", "2026-10-24 12:00", []string{"25 02:30 +02", "26 02:30 +01"}}, // 02:30 comes twice
		{"30 * * * *", "Europe/Berlin", "2026-10-25 01:00", []string{"25 01:30 +02", "25 02:30 +02", "25 02:30 +01", "25 03:30 +01"}},
		{"@daily", "America/Havana", "2026-03-07 12:00", []string{"08 01:00 -04", "09 00:00 -04"}}, // there is no midnight
		{"15 2 * * *", "Australia/Lord_Howe", "2026-10-03 12:00", []string{"04 02:30 +11", "05 02:15 +11"}},
		{"0 12 * * *", "Pacific/Apia", "2011-12-29 11:00", []string{"29 12:00 -10", "31 00:00 +14", "31 12:00 +14"}}, // there is no 30th
	} {
		if got := runs(t, c.schedule, c.zone, c.after, len(c.want)); !slices.Equal(got, c.want) {
			t.Errorf("%s in %s after %s\n got %v\nwant %v", c.schedule, c.zone, c.after, got, c.want)
		}
	}
}

// The runs around each change of clocks are held against a look at every minute.
func TestRunsAgreeWithALookAtEveryMinute(t *testing.T) {
	for schedule, shown := range map[string]func(hour, minute int) bool{
		"*/15 * * * *":      func(_, minute int) bool { return minute%15 == 0 },
		"10,40 0-3 * * *":   func(hour, minute int) bool { return hour <= 3 && minute%30 == 10 },
		"0 */2 * * *":       func(hour, minute int) bool { return hour%2 == 0 && minute == 0 },
		"0,59 1,2,23 * * *": func(hour, minute int) bool { return (hour == 1 || hour == 2 || hour == 23) && minute%59 == 0 },
	} {
		for _, zone := range []string{"Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "America/Havana", "Africa/Casablanca"} {
			table := timetable(t, schedule, zone)
			location, err := time.LoadLocation(zone)
			if err != nil {
				t.Fatal(err)
			}
			_, change := time.Date(2026, 1, 1, 0, 0, 0, 0, location).ZoneBounds()
			for ; change.Year() == 2026; _, change = change.ZoneBounds() {
				from := change.Add(-30 * time.Hour)
				got := table.Next(from)
				for _, want := range minuteByMinute(from, schedule == "*/15 * * * *", shown) {
					if !got.Equal(want) {
						t.Fatalf("%s in %s: runs at %v, want %v", schedule, zone, got, want)
					}
					got = table.Next(got)
				}
			}
		}
	}
}

// minuteByMinute are the runs of 60 hours.
func minuteByMinute(at time.Time, hourly bool, shown func(hour, minute int) bool) (runs []time.Time) {
	const name = "01-02 15:04"
	seen := map[string]bool{}
	for range 60 * 60 {
		_, was := at.Zone()
		skipped := at.In(time.FixedZone("", was)).Add(time.Minute)
		at = at.Add(time.Minute)
		now := at.Format(name)
		due := shown(at.Hour(), at.Minute()) && (hourly || !seen[now])
		for ; !hourly && skipped.Format(name) < now; skipped = skipped.Add(time.Minute) {
			due = due || shown(skipped.Hour(), skipped.Minute())
		}
		seen[now] = true
		if due {
			runs = append(runs, at)
		}
	}
	return runs
}

func TestAScheduleGoesOnFromAnyMoment(t *testing.T) {
	table := timetable(t, "30 2 * * *", "Europe/Berlin")
	for _, c := range [][2]string{
		{"2026-10-25T02:30:00.5+02:00", "2026-10-26T02:30:00+01:00"},
		{"2026-10-25T02:29:59.999+02:00", "2026-10-25T02:30:00+02:00"},
		{"2026-10-25T02:10:00+01:00", "2026-10-26T02:30:00+01:00"}, // in the hour that comes again
		{"2026-03-29T00:59:59Z", "2026-03-29T01:00:00Z"},           // a moment before clocks change
		{"2026-03-29T01:00:00Z", "2026-03-30T00:30:00Z"},
	} {
		after, err := time.Parse(time.RFC3339, c[0])
		if err != nil {
			t.Fatal(err)
		}
		want, err := time.Parse(time.RFC3339, c[1])
		if err != nil {
			t.Fatal(err)
		}
		if got := table.Next(after); !got.Equal(want) {
			t.Errorf("after %s: %v, want %v", c[0], got, want)
		}
	}
}

const nightly = `kind: weir.v1/module
spec: {file: reports.wasm}
---
kind: weir.v1/schedule
spec:
  id: nightly
  schedule: %s
  target: reports/nightly
`

func TestAScheduleIsRead(t *testing.T) {
	job, err := functions.ParseJob(fmt.Appendf(nil, nightly, `"30 3 * * *"`), "module.yaml", nil)
	if err != nil {
		t.Fatal(err)
	}
	target := functions.TypeName{Namespace: "reports", Name: "nightly"}
	want := functions.Schedule{ID: "nightly", Schedule: "30 3 * * *", TimeZone: "UTC", Target: target, Key: "nightly", Missed: "once", MaxMissed: 100, Overlap: "queue"}
	if len(job.Schedules) != 1 || job.Schedules[0] != want {
		t.Errorf("got  %+v\nwant %+v", job.Schedules, want)
	}
}

func contains(err error, text string) bool { return strings.Contains(err.Error(), text) }

func TestBadSchedulesAreRefusedWithTheirPlaceAndWhatToDo(t *testing.T) {
	for written, want := range map[string]string{
		`"60 3 * * *"`:                          `7:13: schedule "60 3 * * *": minute "60" is invalid; the range is 0 to 59`,
		`"0 0 24 * * *"`:                        `7:13: schedule "0 0 24 * * *": hour "24" is invalid; the range is 0 to 23`,
		`"0 0 0 * *"`:                           `7:13: schedule "0 0 0 * *": day of month "0" is invalid; the range is 1 to 31`,
		`"3 * * *"`:                             `7:13: schedule "3 * * *": it has 4 fields; expected 5 or 6`,
		`"0 0 31 2 *"`:                          `7:13: schedule "0 0 31 2 *": this date never occurs`,
		`"@nightly"`:                            `7:13: schedule "@nightly": unknown shorthand; supported are @hourly,`,
		`"@every 0s"`:                           `7:13: schedule "@every 0s": 0s is shorter than 1s`,
		`"@every 500ms"`:                        `7:13: schedule "@every 500ms": 500ms is shorter than 1s`,
		`"@every 1500ms"`:                       `7:13: schedule "@every 1500ms": 1.5s is not a whole number of seconds`,
		`"@every day"`:                          `7:13: schedule "@every day": "day" is not a duration`,
		`"@triggered"`:                          `7:13: schedule "@triggered": this date never occurs`,
		`"TZ=Asia/Tokyo @daily"`:                `7:13: schedule "TZ=Asia/Tokyo @daily": set the time zone in the timeZone field`,
		``:                                      `7:3: schedule is missing`,
		"\"@daily\"\n  timeZone: Europe/Berlon": "8:13: time zone \"Europe/Berlon\" is not known\n  use an IANA time zone name, such as Europe/Berlin, or UTC",
		"\"@daily\"\n  timeZone: Local":         `8:13: time zone "Local" is not known`,
		"\"@daily\"\n  jitter: 2d":              `8:11: jitter 48h0m0s is not between 0 and 24h0m0s`,
		"\"@daily\"\n  missed: never":           `8:11: missed "never" is not known`,
		"\"@daily\"\n  maxMissed: 1001":         `8:14: maxMissed 1001 is not between 1 and 1000`,
		"\"@daily\"\n  overlap: skipp":          "8:12: overlap \"skipp\" is not known\n  did you mean \"skip\"?",
		"\"@daily\"\n  valueType: long":         `8:14: valueType: type name "long": expected namespace/name`,
		"\"@daily\"\n  zone: UTC":               `8:3: unknown field "zone"`,
	} {
		_, err := functions.ParseJob(fmt.Appendf(nil, nightly, written), "module.yaml", nil)
		if err == nil || !contains(err, "module.yaml:"+want) {
			t.Errorf("%s\n got %v\nwant %s", written, err, want)
		}
	}
}

func TestAScheduleForAFunctionThatNoModuleHasIsRefused(t *testing.T) {
	job, err := functions.ParseJob(fmt.Appendf(nil, nightly, `"@daily"`), "module.yaml", nil)
	if err != nil {
		t.Fatal(err)
	}
	known := functions.FunctionSpec{Type: functions.TypeName{Namespace: "reports", Name: "nightly2"}}
	err = job.Bind([]*functions.Description{{ABI: 1, Functions: []functions.FunctionSpec{known}}})
	const want = "module.yaml:8:11: no module has function reports/nightly\n  did you mean \"reports/nightly2\"?"
	if err == nil || err.Error() != want {
		t.Errorf("got  %v\nwant %s", err, want)
	}
}
