package access

import (
	"errors"
	"strconv"
	"strings"
	"time"
)

// ParseLifetime parses a positive Go duration, or a number of days such as 90d.
func ParseLifetime(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if number, ok := strings.CutSuffix(text, "d"); ok {
		var days uint64
		days, err = strconv.ParseUint(number, 10, 16)
		d = time.Duration(days) * 24 * time.Hour
	}
	if err != nil || d <= 0 {
		return 0, errors.New("want a positive duration, such as 12h or 90d")
	}
	return d, nil
}
