package remote

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/weir-run/weir/functions"
)

// namedKeys is how many stuck keys a job's status names.
const namedKeys = 3

// stuckKeys lists the addresses that make no progress. An endpoint's last failure would not show them,
// because any other key's success clears it. Only String may be called by other goroutines.
type stuckKeys struct {
	mu      sync.Mutex
	reasons map[*address]string
}

func (s *stuckKeys) add(a *address, reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reasons == nil {
		s.reasons = map[*address]string{}
	}
	s.reasons[a] = reason
}

func (s *stuckKeys) remove(a *address) {
	if len(s.reasons) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.reasons, a)
}

// String names the first few keys and the reason of the first, or returns "" if there are none.
func (s *stuckKeys) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.reasons) == 0 {
		return ""
	}
	all := slices.SortedFunc(maps.Keys(s.reasons), func(a, b *address) int {
		return cmp.Or(slices.Compare(a.key, b.key), cmp.Compare(a.function.target, b.function.target))
	})
	text := fmt.Sprintf("%s is blocked, because %s", all[0].label(), s.reasons[all[0]])
	var others []string
	for _, a := range all[1:min(len(all), namedKeys)] {
		others = append(others, a.label())
	}
	if len(all) > namedKeys {
		others = append(others, fmt.Sprintf("and at least %d more", len(all)-namedKeys))
	}
	if len(others) > 0 {
		text += "; also blocked: " + strings.Join(others, ", ")
	}
	return text
}

// label reads only fields that never change.
func (a *address) label() string {
	name, id := functions.SplitRemoteKey(a.key)
	return fmt.Sprintf("key %.100q of %s/%s", id, a.function.endpoint.spec.Functions.Namespace, name)
}
