package jobmanager

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
)

// storedAddress is an address of a job, in the form that its tasks and checkpoints use.
type storedAddress struct {
	job      *master.Handle
	function functions.TypeName
	key      string
}

func (m *Manager) address(job string, function functions.TypeName, key string) (storedAddress, error) {
	h, err := m.jobs.Find(job)
	if err != nil {
		return storedAddress{}, err
	}
	spec, err := h.Function(function)
	if err != nil {
		return storedAddress{}, err
	}
	if spec.Type != function && key != "" {
		key = remoteKey(function, key)
	}
	return storedAddress{h, spec.Type, key}, checkKey(key)
}
