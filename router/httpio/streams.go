package httpio

import (
	"fmt"
	"net/http"
	"sync"
	"syscall"

	"github.com/weir-run/weir/internal/base/gcroom"
	"github.com/weir-run/weir/router"
)

const (
	// maxSubscriptions limits the subscriptions of one listener.
	maxSubscriptions = 65536
	// maxUserSubscriptions keeps one end user from taking them all. It allows 10 pages with 200 each,
	// even while all of them replace their streams.
	maxUserSubscriptions = 4096
	// garbageBytes of additional garbage per subscription make up for the time that it adds to each
	// collection; see the subscriptions benchmark.
	garbageBytes = 16 << 10
)

// streams limits a listener's subscriptions, and ends them when it stops.
type streams struct {
	limit int

	mu      sync.Mutex // guards the fields below
	total   int
	byUser  map[string]int
	running map[any]func() // by stream or socket
	ended   bool
}

// newStreams leaves a quarter of the process's file descriptors to checkpoints and requests.
func newStreams() *streams {
	s := &streams{limit: maxSubscriptions, byUser: map[string]int{}, running: map[any]func(){}}
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) == nil {
		s.limit = int(min(maxSubscriptions, files.Cur/4*3))
	}
	return s
}

// userOf identifies the end user of a call, or returns "" if it has none.
func userOf(call *router.Call) string {
	if call.Subject == "" {
		return ""
	}
	return call.Namespace + " " + call.Subject
}

// add counts a subscription, or returns the limit that it would exceed.
func (s *streams) add(user string) *router.Problem {
	s.mu.Lock()
	defer s.mu.Unlock()
	var detail string
	switch {
	case s.total >= s.limit:
		detail = fmt.Sprintf("this server has reached its limit of %d; retry later, or add servers", s.limit)
	case user != "" && s.byUser[user] >= maxUserSubscriptions:
		detail = fmt.Sprintf("one user can have %d; close those that you no longer need", maxUserSubscriptions)
	default:
		s.total++
		gcroom.Add(garbageBytes)
		s.byUser[user]++
		return nil
	}
	return tooManySubscriptions(detail)
}

func tooManySubscriptions(detail string) *router.Problem {
	return refuse(http.StatusTooManyRequests, "too-many-subscriptions", "too many subscriptions", detail)
}

func (s *streams) remove(user string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total--
	gcroom.Add(-garbageBytes)
	if s.byUser[user]--; s.byUser[user] == 0 {
		delete(s.byUser, user)
	}
}

// track makes end call cancel, until the returned function is called.
func (s *streams) track(running any, cancel func()) (untrack func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running[running] = cancel; s.ended {
		cancel()
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.running, running)
	}
}

func (s *streams) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
	for _, cancel := range s.running {
		cancel()
	}
}
