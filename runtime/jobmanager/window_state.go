package jobmanager

import (
	"context"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// addWindows fills in the window state among the values that a task has returned. It reads the last
// checkpoint, because a task has no index of a key's panes.
func (m *Manager) addWindows(ctx context.Context, h *master.Handle, spec *functions.FunctionSpec, key string, values []StateValue) error {
	at := jobspec.WindowState(spec.States)
	i := slices.IndexFunc(values, func(v StateValue) bool { return at >= 0 && v.Name == spec.States[at].Name })
	if i < 0 || values[i].Windows != "" {
		return nil
	}
	c, err := m.snapshots.Open(ctx, h, "")
	if err != nil {
		return err
	}
	defer c.Release()
	read, err := c.Get(ctx, spec.Type, spec.States[at:at+1], key)
	copy(values[i:], read)
	return err
}

// checkWindowEdit refuses an edit of a window state, and the deletion of a key with open windows.
func (m *Manager) checkWindowEdit(ctx context.Context, h *master.Handle, spec *functions.FunctionSpec, key string, edit *StateEdit) error {
	at := jobspec.WindowState(spec.States)
	if at < 0 || edit.State != "" && edit.State != spec.States[at].Name {
		return nil
	}
	if values := []StateValue{{Name: spec.States[at].Name}}; edit.State == "" {
		if err := m.addWindows(ctx, h, spec, key, values); err != nil || !values[0].Present {
			return err
		}
	}
	return status.Error(status.Invalid, "state-value", "windows cannot be edited", fmt.Sprintf(
		"state %q of %s holds the key's open windows, which only messages and time can change; name another state, or send a correcting message; nothing was changed",
		spec.States[at].Name, spec.Type))
}
