package expr

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/router"
)

func TestISOTimes(t *testing.T) {
	for _, text := range []string{
		"2024-05-01T10:00Z", "2024-05-01T03:00-07:00", "20240501T100000Z", "2024-05-01t10:00:00z", "2024-05-01T10Z",
		"2024-05-01T12:00:00+02:00[Europe/Paris]", "2024-05-01T10:00Z[UTC][u-ca=iso8601]", "20240501T1530+0530",
		"2024-05-01T12:00:00,000+02", "2024-122T10:00", "2024-W18-3T10:00Z", "2024-04-30T24:00-10:00", "2024-05-01T10.5+00:30",
		"2024-05-01 10:00:00 UTC", "2024-05-01 12:00:00 +0200 CEST", "2024-05-01 9:00:00-01", " 2024/05/01 10:00", "1714557600000",
	} {
		if got, err := ParseTime(text); got != 1714557600000 {
			t.Errorf("%s = %d, %v", text, got, err)
		}
	}
	for _, text := range []string{
		"", "20240501", "01/05/2024", "2024-05", "2024-02-30T10:00Z", "2024-05-01T24:01Z", "2024-05-01T10:60Z", "2024-W53-1",
		"2024-05-01T10:00[Europe/Paris]", "2024-05-01 10:00 CST", "2024-05-01 10:00 PM", "2024-05-01T10:00+25:00",
	} {
		if got, err := ParseTime(text); err == nil {
			t.Errorf("%q = %d, want an error", text, got)
		}
	}
}

func TestEventTimeUnits(t *testing.T) {
	const at = "1714557600123 <nil>"
	for _, c := range []struct{ source, unit, input, want string }{
		{"value", "", "1714557600123", at},
		{"value", "", "5000", "5000 <nil>"},
		{"value", "", "1714557600", "looks like Unix seconds"},
		{"value", "", "1714557600.25", "looks like Unix seconds"},
		{"value", "", "20240501100000", "looks like YYYYMMDDhhmmss"},
		{"value", "", "1714557600123456", "set eventTimeUnit"},
		{"value", "", "20240501", "looks like YYYYMMDD"},
		{"value", "ms", "1714557600", "1714557600 <nil>"},
		{"value", "s", "1714557600.123", at},
		{"value", "s", "1714557600.123456789", at},
		{"value", "s", `"1714557600.123"`, at},
		{"value", "s", `"2024-05-01T10:00:00.123Z"`, at},
		{"value", "s", "1714557600123", "check the unit"},
		{"value", "us", "1714557600123999", at},
		{"value", "ns", `"1714557600123999999"`, at},
		{"value", "ns", "-1", "outside the years"},
		{"timestamp(value)", "", "1714557600.123", at},
		{"timestamp(value)", "ns", `"20240501T100000.123Z"`, at},
	} {
		s := &Scope{TimeUnit: c.unit}
		e := compile(t, s, c.source, Time)
		if err := s.Load(&router.Record{Value: []byte(c.input)}); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(e.Time()); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
