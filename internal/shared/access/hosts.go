package access

import (
	"net"
	"strings"
)

// HostAllowed reports whether a non-empty, comma-separated list of names allows a Host header. It
// always allows localhost and IP addresses, because DNS rebinding cannot produce them.
func HostAllowed(names, header string) bool {
	if names == "" {
		return false
	}
	host, _, err := net.SplitHostPort(header)
	if err != nil {
		host = strings.Trim(header, "[]")
	}
	for name := range strings.SplitSeq(names, ",") {
		if strings.EqualFold(strings.TrimSpace(name), host) {
			return true
		}
	}
	return host == "localhost" || net.ParseIP(host) != nil
}
