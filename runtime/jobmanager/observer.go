package jobmanager

import (
	"context"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// observeTimeout limits the wait for TaskManagers' measurements.
const observeTimeout = 2 * time.Second

// observer is the part of the Manager's API that dashboards poll.
type observer struct{ shared *environment }

func (o observer) handle(name string) (*jobHandle, error) {
	if h := o.shared.jobs.get(name); h != nil {
		return h, nil
	}
	return nil, status.UnknownJob(name)
}

// storedAddress is an address of a job, in the form that its tasks and checkpoints use.
type storedAddress struct {
	job      *jobHandle
	function functions.TypeName
	key      string
}

func (o observer) address(job string, function functions.TypeName, key string) (storedAddress, error) {
	h, err := o.handle(job)
	if err != nil {
		return storedAddress{}, err
	}
	spec, err := h.spec(function)
	if err != nil {
		return storedAddress{}, err
	}
	if spec.Type != function && key != "" {
		key = remoteKey(function, key)
	}
	return storedAddress{h, spec.Type, key}, checkKey(key)
}

// poll sends a query to all TaskManagers of an attempt, and returns nil unless all respond. Unlike
// jobHandle.query, it does not wait for the master.
func (r *route) poll(ctx context.Context, h *jobHandle, q wire.Query) (all []*wire.Answer) {
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	answers, asked := make(chan *wire.Answer, len(r.places)), map[string]bool{}
	for _, place := range r.places {
		if !asked[place.Endpoint] {
			q := q
			asked[place.Endpoint], q.Attempt, q.ID = true, r.attempt, h.questions.put(answers)
			defer h.questions.forget(q.ID)
			h.env.endpoint.Send(place.Endpoint, &q)
		}
	}
	for range asked {
		select {
		case a := <-answers:
			if a.Problem != "" {
				return nil
			}
			all = append(all, a)
		case <-ctx.Done():
			return nil
		}
	}
	return all
}
