package expr

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const (
	year10000          = 253402300800000       // in Unix milliseconds
	year1990, year2100 = 631152000, 4102444800 // in Unix seconds
	maxTimeBytes       = 128
)

// Time evaluates a Time and returns Unix milliseconds.
func (e *Expr) Time() (int64, error) {
	if e.buckets && e.scope.Type.table() {
		defer e.scope.setType(e.scope.setType(nil))
	}
	v, err := e.eval()
	if err != nil {
		return 0, err
	}
	unit := e.scope.TimeUnit
	if v.kind == decimal || v.kind == text && unit != "" {
		v = numericTime(v)
	}
	switch v.kind {
	case text:
		return ParseTime(v.s)
	case timestamp:
		return checkTime(v.n)
	case integer, double, decimal:
		if unit == "" && e.scope.Lenient {
			unit = "ms"
		}
		return unixMillis(v, unit)
	}
	return 0, Time.mismatch(v)
}

// numericTime converts decimal text to a number, and returns other values unchanged.
func numericTime(v value) value {
	s := strings.TrimSpace(v.s)
	switch whole, fraction, found := strings.Cut(s, "."); {
	case len(s) > maxTimeBytes || !isInteger(whole) || found && !isInteger(fraction):
	case !found && parseInt(s).kind == integer:
		return parseInt(s)
	default:
		if f, err := strconv.ParseFloat(s, 64); err == nil {
			return fromFloat(f)
		}
	}
	return v
}

func unixMillis(v value, unit string) (int64, error) {
	f, n := v.float(), v.n
	if !(f > -1 && f < math.MaxInt64) || unit == "s" && f >= year10000/1000 {
		return 0, fmt.Errorf("%v is outside the years 1970 to 9999; check the unit, and set eventTimeUnit", v)
	}
	if v.kind != integer {
		n = int64(f)
	}
	switch {
	case unit == "s": // the double nearest to a millisecond may be just below it
		n = n*1000 + int64(math.Round((f-float64(n))*1e6))/1000
	case unit == "us":
		n /= 1e3
	case unit == "ns":
		n /= 1e6
	case unit == "" && n >= year1990 && n < year2100:
		return 0, fmt.Errorf("%d looks like Unix seconds; set eventTimeUnit: s or use timestamp(), or set eventTimeUnit: ms for a time in 1970", n)
	case unit == "" && n >= 1990e4 && n < 2100e4 && isDate(n):
		return 0, fmt.Errorf("%d looks like YYYYMMDD; convert it to the form 2026-01-31, or set eventTimeUnit: ms", n)
	case unit == "" && n >= 1990e10 && n < 2100e10:
		return 0, fmt.Errorf("%d looks like YYYYMMDDhhmmss; convert it to the form 20260131T093000, or set eventTimeUnit: ms", n)
	}
	return checkTime(n)
}

func isDate(n int64) bool {
	_, err := time.Parse("20060102", strconv.FormatInt(n, 10))
	return err == nil
}

// ParseTime reads Unix milliseconds or an ISO 8601 time. A time without an offset is UTC.
func ParseTime(s string) (int64, error) {
	// Other digit strings are more likely seconds, YYYYMMDD or a spreadsheet's day number.
	if (len(s) == 12 || len(s) == 13) && parseInt(s).kind == integer {
		return checkTime(parseInt(s).n)
	}
	if t, ok := parseISO(s); ok {
		return checkTime(t.UnixMilli())
	}
	return 0, fmt.Errorf("%.80q is not a timestamp; use the form 2026-01-31T09:30:00Z, or set eventTimeUnit for a Unix time", s)
}

// isoTime captures the date, hour, minute, second, fraction, and the offset's sign,
// hours and minutes. The name of a zone may only follow an offset, which decides.
var isoTime = regexp.MustCompile(`^(\d{4}[-/W\d]{3,6})(?:(?:T| +)(\d\d?)(?::?(\d\d)(?::?(\d\d))?)?(?:[.,](\d+))? *` +
	`(?:(?:Z|UTC|GMT|([-+−])(\d\d)(?::?(\d\d))?(?: [A-Z]{3,5})?)(?:\[[^\]]+\])*)?)?$`)

func parseISO(s string) (time.Time, bool) {
	if s = strings.TrimSpace(s); len(s) > maxTimeBytes || isInteger(s) {
		return time.Time{}, false
	}
	usual := time.RFC3339
	if strings.Contains(s, " ") {
		usual = time.DateTime
	}
	if t, err := time.Parse(usual, s); err == nil {
		return t, true
	}
	parts := isoTime.FindStringSubmatch(strings.ToUpper(s))
	if parts == nil {
		return time.Time{}, false
	}
	day, valid := parseDate(parts[1])
	field := func(i, most int, unit time.Duration) time.Duration {
		n, _ := strconv.Atoi(parts[i]) // 0 if absent
		valid = valid && n <= most
		return time.Duration(n) * unit
	}
	// As in java.time, a leap second repeats the second before it.
	clock := field(2, 24, time.Hour) + field(3, 59, time.Minute) + min(field(4, 60, time.Second), 59*time.Second)
	fraction, _ := time.ParseDuration("0." + parts[5] + "0s")
	for _, smaller := range parts[3:5] { // the fraction belongs to the last field
		if smaller == "" {
			fraction *= 60
		}
	}
	offset := field(7, 23, time.Hour) + field(8, 59, time.Minute)
	if parts[6] == "+" {
		offset = -offset
	}
	return day.Add(clock + fraction + offset), valid && clock+fraction <= 24*time.Hour
}

var weekDate = regexp.MustCompile(`^(\d{4})-?W(\d\d)-?([1-7])$`)

// parseDate reads only forms that start with the year, so the order of day and month is no guess.
func parseDate(s string) (time.Time, bool) {
	for _, layout := range []string{"2006-1-2", "20060102", "2006/1/2", "2006-002", "2006002"} {
		if t, err := time.Parse(layout, s); err == nil {
			return t, true
		}
	}
	parts := weekDate.FindStringSubmatch(s)
	if parts == nil {
		return time.Time{}, false
	}
	year, week, day := int(parseInt(parts[1]).n), int(parseInt(parts[2]).n), int(parseInt(parts[3]).n)
	t := time.Date(year, time.January, 4, 0, 0, 0, 0, time.UTC) // always in week 1
	t = t.AddDate(0, 0, (week-1)*7+day-1-(int(t.Weekday())+6)%7)
	_, actual := t.ISOWeek()
	return t, actual == week
}

func checkTime(millis int64) (int64, error) {
	if millis < 0 || millis >= year10000 {
		return 0, fmt.Errorf("%d ms is outside the years 1970 to 9999; check the unit, and set eventTimeUnit", millis)
	}
	return millis, nil
}
