package jobmanager

import (
	"context"
	"slices"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// TaskManagerView is a TaskManager as the API shows it.
type TaskManagerView = wire.TaskManager

// TaskManagers are those that have registered, by name, with the jobs that have slots there.
func (m *Manager) TaskManagers(ctx context.Context) ([]TaskManagerView, error) {
	if err := m.Ready(ctx); err != nil {
		return nil, err
	}
	found, err := m.dispatcher.Survey(ctx, &wire.Survey{})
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
