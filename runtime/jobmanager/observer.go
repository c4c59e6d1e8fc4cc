package jobmanager

import (
	"time"

	"github.com/weir-run/weir/functions"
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
