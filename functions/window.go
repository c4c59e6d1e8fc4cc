package functions

import (
	"slices"
	"strings"

	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/zoneinfo"
)

// Windows describes how a window function's messages are grouped.
type Windows = abi.Windows

// checkWindows validates the description of a window function.
func checkWindows(f *findings, path string, spec *FunctionSpec) {
	declares := func(name string) bool {
		return slices.Contains(spec.Handlers, HandlerSpec{Name: name, Access: abi.AccessInternal})
	}
	found := false
	for _, state := range spec.States {
		if state.Windows == nil {
			continue
		}
		err := state.Windows.Validate()
		if err == nil && state.Windows.Kind == abi.WindowCalendar {
			_, err = zoneinfo.Load(state.Windows.Zone)
		}
		if err != nil {
			f.add(path, "", "function %s: %v", spec.Type, err)
		}
		if found || state.Type != "json" || state.Expires != nil || !declares(abi.HandlerFire) || !declares(abi.HandlerLate) {
			f.add(path, "", "function %s must have one window state, of type json and without a time to live, and the internal handlers fire and late", spec.Type)
		}
		if state.Windows.EventTime() && spec.EventTime == nil || spec.Step {
			f.add(path, "", "function %s has windows, so it cannot be a step, and must be an event-time function if they use event time", spec.Type)
		}
		found = true
	}
}

// IsWindowLayout reports whether a stored state type is the Layout of windows.
func IsWindowLayout(storedType string) bool { return strings.Contains(storedType, " windows of ") }
