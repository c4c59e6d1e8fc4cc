package httptime

import (
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// RetryAfter parses a date or a number of seconds. Some services send a fraction, which the standard
// does not allow.
func RetryAfter(text string, now time.Time) (wait time.Duration, ok bool) {
	if date, err := http.ParseTime(text); err == nil {
		return max(date.Sub(now), 0), true
	}
	seconds, err := strconv.ParseFloat(text, 64)
	if err != nil || strings.Trim(text, "0123456789.") != "" {
		return 0, false
	}
	return time.Duration(min(seconds, math.MaxInt32) * float64(time.Second)), true
}
