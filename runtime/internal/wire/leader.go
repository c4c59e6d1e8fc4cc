package wire

import (
	"strconv"
	"strings"
)

// LeaderName returns a role's endpoint name under a leadership number. Each new leader has a higher
// number, so messages to or from a deposed leader are never confused with its successor's. Number 0
// is for a single-process cluster.
func LeaderName(role string, number uint64) string {
	if number == 0 {
		return role
	}
	return role + "/" + strconv.FormatUint(number, 10)
}

// ParseLeader is the inverse of LeaderName. Any other name is a role with number 0.
func ParseLeader(endpoint string) (role string, number uint64) {
	role, digits, found := strings.Cut(endpoint, "/")
	n, err := strconv.ParseUint(digits, 10, 64)
	if !found || err != nil || LeaderName(role, n) != endpoint {
		return endpoint, 0
	}
	return role, n
}
