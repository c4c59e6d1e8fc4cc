package kafkaio

import (
	"cmp"
	"context"
	"strings"
	"sync"

	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

// delayTries is the retry, about 100 ms after the first failure, from which an error counts as a
// delay. Busy lanes routinely retry for a few milliseconds.
const delayTries = 7

// delays holds the errors that the writers of an egress are retrying, by writer.
type delays struct{ causes sync.Map }

func (d *delays) set(writer any, cause error) {
	line, _, _ := strings.Cut(cause.Error(), "\n")
	d.causes.Store(writer, line)
}

func (d *delays) clear(writer any) { d.causes.Delete(writer) }

// Delay returns one line that explains why output is currently delayed, or "" if it is not. It is
// safe for concurrent use and does not block.
func (e *Egress) Delay() string {
	cause := ""
	for _, one := range e.delays.causes.Range {
		cause = max(cause, one.(string)) // the same one in every call
	}
	return cmp.Or(cause, e.watch.Throttling())
}

// retry is kconn.Retry, and reports err through Delay until the lane's current operation ends.
func (l *Lane) retry(ctx context.Context, n int, err error) error {
	if n >= delayTries {
		l.e.delays.set(l, err)
	}
	return kconn.Retry(ctx, n, err)
}
