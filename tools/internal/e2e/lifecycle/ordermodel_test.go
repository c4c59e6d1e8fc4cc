//go:build e2e

package lifecycle

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// A fate is what must happen to an order. It depends only on the order's number.
type fate struct {
	name             string
	effect           string // the record after "reserve"
	charges, refunds int
	status           int
}

var fates = []fate{
	{"paid", "ship", 1, 0, 200},
	{"declined", "release", 1, 0, 402},
	{"undeliverable", "release", 1, 1, 422},
	{"expired", "release", 0, 0, 408},
	{"cancelled", "release", 0, 0, 409},
}

func fateOf(order int) fate   { return fates[order%len(fates)] }
func itemOf(order int) string { return strconv.Itoa(order % 7) }

type payment struct{ idempotencyKey, reference string }

// ledger is the payment service. It remembers every request, including those from uncommitted work.
type ledger struct {
	mu       sync.Mutex
	payments map[string][]payment // distinct ones, by path
	paths    map[string]string    // by idempotency key
	repeats  int

	untilStall      int
	stalled, resume chan struct{}
}

// stall withholds the response to the nth request from now, until resume is closed.
func (l *ledger) stall(n int) (stalled, resume chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.untilStall, l.stalled, l.resume = n, make(chan struct{}), make(chan struct{})
	return l.stalled, l.resume
}

// record returns a channel to wait for if the request is to stall.
func (l *ledger) record(path string, p payment) chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.Contains(l.payments[path], p) {
		l.repeats++
	} else {
		l.payments[path], l.paths[p.idempotencyKey] = append(l.payments[path], p), path
	}
	if l.untilStall--; l.untilStall != 0 {
		return nil
	}
	close(l.stalled)
	return l.resume
}

func (l *ledger) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler) // the sender was killed
	}
	if resume := l.record(r.URL.Path, payment{r.Header.Get("Idempotency-Key"), string(body)}); resume != nil {
		select {
		case <-resume:
		case <-r.Context().Done():
		}
	}
	if order, err := strconv.Atoi(strings.TrimPrefix(r.URL.Path, "/charge/")); err == nil && fateOf(order).name == "declined" {
		w.WriteHeader(http.StatusPaymentRequired)
	}
}

// audit compares an order's records, payments and result with its fate. It returns the order's
// reference, which holds its version, its start time and a random number.
func (l *ledger) audit(order int, records []string, status int, result string) (reference string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := fateOf(order)
	slices.Sort(records) // different tasks write them
	reference = strings.TrimPrefix(records[0], "begin ")
	want := []string{"begin " + reference, "reserve", f.effect, "end " + reference}
	if slices.Sort(want); !slices.Equal(records, want) {
		return "", fmt.Errorf("the records are %q, want %q", records, want)
	}
	for action, count := range map[string]int{"charge": f.charges, "refund": f.refunds} {
		path := fmt.Sprintf("/%s/%d", action, order)
		got := l.payments[path]
		if len(got) != count || count == 1 && (got[0].reference != reference || l.paths[got[0].idempotencyKey] != path) {
			return "", fmt.Errorf("%s got %q, want %d with the reference %s and a key of its own", path, got, count, reference)
		}
	}
	if status != f.status || status == http.StatusOK && result != reference {
		return "", fmt.Errorf("the result is %d %s, want status %d", status, result, f.status)
	}
	return reference, nil
}
