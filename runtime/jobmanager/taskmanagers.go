package jobmanager

import (
	"context"
	"slices"
	"sync"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// TaskManagerView is a TaskManager as the API shows it.
type TaskManagerView = wire.TaskManager

// surveys holds the pending requests to the ResourceManager.
type surveys struct {
	over chan struct{} // closed when the JobManager stops receiving

	mu      sync.Mutex // guards the fields below; no other lock is taken under it
	last    uint64
	waiting map[uint64]chan *wire.Surveyed // capacity 1
}

// TaskManagers are those that have registered, by name, with the jobs that have slots there.
func (m *Manager) TaskManagers(ctx context.Context) ([]TaskManagerView, error) {
	if err := m.Ready(ctx); err != nil {
		return nil, err
	}
	found, err := m.dispatcher.survey(ctx, &wire.Survey{})
	if err != nil {
		return nil, err
	}
	all := found.TaskManagers
	for i := range all {
		for k, uid := range all[i].Jobs {
			if h := m.jobs.ByUID(uid); h != nil { // else it was deleted meanwhile
				all[i].Jobs[k] = h.Name
			}
		}
		slices.Sort(all[i].Jobs)
	}
	return all, nil
}

func (s *surveys) open() (uint64, <-chan *wire.Surveyed) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting == nil {
		s.waiting = map[uint64]chan *wire.Surveyed{}
	}
	s.last++
	s.waiting[s.last] = make(chan *wire.Surveyed, 1)
	return s.last, s.waiting[s.last]
}

// take removes a request and returns its channel, or nil.
func (s *surveys) take(id uint64) chan<- *wire.Surveyed {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer delete(s.waiting, id)
	return s.waiting[id]
}

// lost fails all pending requests.
func (s *surveys) lost() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, waits := range s.waiting {
		waits <- nil
	}
	clear(s.waiting)
}

func (s *surveys) answer(a *wire.Surveyed) {
	if waits := s.take(a.ID); waits != nil {
		waits <- a
	}
}

// survey sends a survey to the ResourceManager and waits for the response.
func (d *dispatcher) survey(ctx context.Context, question *wire.Survey) (*wire.Surveyed, error) {
	id, answer := d.surveys.open()
	defer d.surveys.take(id)
	question.ID = id
	away := status.Error(status.Unavailable, "unreachable", "the ResourceManager cannot be reached right now", "the JobManager is not connected to the ResourceManager, which tracks the TaskManagers: try again")
	if !d.endpoint.TrySend(d.resources, question) {
		return nil, away
	}
	select {
	case found := <-answer:
		if found == nil {
			return nil, away
		}
		return found, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-d.surveys.over:
		return nil, status.Stopping("try again after it restarts")
	}
}
