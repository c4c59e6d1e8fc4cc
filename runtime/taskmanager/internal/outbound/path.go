package outbound

import (
	"fmt"
	"strings"

	"github.com/weir-run/weir/functions"
)

// maxJobPath is the data plane's limit for a request's head. It fits the longest key, fully encoded.
const maxJobPath = 16 << 10

// checkPath validates the path and query of a call. A job's path needs no check for traversal: it is
// split and decoded once and never normalized, and only the service names the namespace and the job.
func checkPath(service *functions.Service, path string) error {
	switch {
	case service.Job == "":
		_, err := service.Resolve(path)
		return err
	case len(path) > maxJobPath:
		return fmt.Errorf("the path has %d bytes; the limit is %d", len(path), maxJobPath)
	case strings.ContainsFunc(path, func(r rune) bool { return r <= ' ' || r > '~' || r == '#' }):
		path, _, _ = strings.Cut(path, "?") // like Service.Resolve
		return fmt.Errorf("path %.200q or its query has a character that must be percent-encoded", path)
	}
	return nil
}
