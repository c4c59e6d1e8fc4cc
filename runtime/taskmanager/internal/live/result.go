package live

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/http"
	"strings"

	"github.com/weir-run/weir/router"
)

const (
	// maxResultBytes limits one result, which is copied for each subscriber on every change.
	maxResultBytes = 1 << 20
	// maxTaskBytes limits the latest results of all views of a task.
	maxTaskBytes = 256 << 20
)

// result is the outcome of one run of a handler.
type result struct {
	answer  router.Answer // has a Cursor; shared by all subscribers once it is published
	list    *listing      // if not nil, it provides the answers, based on that Cursor
	trigger uint64        // it is published after this trigger or a later one commits
	joins   uint64        // the view's joins before the handler ran
	expires int64         // the earliest expiry of the entries that the handler read
}

// stamp keeps the parts of a response that subscribers see, and adds a cursor.
func stamp(a *router.Answer, now int64) router.Answer {
	h := sha256.New()
	if fmt.Fprintln(h, a.Status); a.Problem != nil {
		fmt.Fprintln(h, a.Problem.Type, a.Problem.Detail)
	}
	var header [][2]string
	for _, field := range a.Header {
		if field[0] == "content-type" && strings.HasPrefix(field[1], "text/") { // clients must not parse it as JSON
			fmt.Fprintln(h, "text")
			header = [][2]string{field}
		}
	}
	h.Write(a.Body)
	cursor := &router.Cursor{Time: now, Digest: binary.LittleEndian.Uint64(h.Sum(nil))}
	return router.Answer{Status: a.Status, Header: header, Body: a.Body, Problem: a.Problem, Cursor: cursor}
}

func problem(status int, kind, title, detail string) router.Answer {
	return router.Answer{Status: status, Problem: &router.Problem{Type: kind, Title: title, Status: status, Detail: detail, Docs: "docs/reference/errors.md#" + kind}}
}

func restarted() router.Answer {
	return problem(http.StatusServiceUnavailable, "attempt-ended", "the job is recovering", "the job is restarting or switching versions; subscribe again")
}

func behind(epoch, seen uint64) router.Answer {
	return problem(http.StatusServiceUnavailable, "server-behind", "this server is behind the client",
		fmt.Sprintf("the last event is from checkpoint %d, but this server is at checkpoint %d; retry, or subscribe without Last-Event-ID", seen, epoch))
}

func overQuota() router.Answer {
	return problem(http.StatusTooManyRequests, "too-many-subscriptions", "too many subscriptions",
		"the namespace has reached its quota of subscriptions (see weir quota); retry later or raise the quota")
}

func tooLarge(detail string) router.Answer {
	return problem(http.StatusInternalServerError, "result-too-large", "the result is too large for a subscription",
		detail+"; return less, such as one page or a version number, and read the rest with a plain GET")
}
