package preflight

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/internal/shared/readback"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/sdk/abi"
)

// In edition 2, TypeScript writes a value that JSON lacks as a tag, and a message with such values
// in an envelope. Edition 1 would return both as plain objects.
const valueTag = `{"$weir":`

// checkEditions warns of a version that gives up exact JSON, and refuses it if it would misread
// stored values. The job may store more after the check, so the warning does not depend on it.
func checkEditions(ctx context.Context, c *Change, report *Report) error {
	current, lowered := functionsOf(c.Current), map[string]*function{}
	for name, f := range functionsOf(c.Next) {
		if before := current[name]; before != nil && before.module.Edition().ExactJSON() && !f.module.Edition().ExactJSON() {
			lowered[name.String()] = f
		}
	}
	if len(lowered) == 0 {
		return nil
	}
	const advice = "to keep them, declare edition 2 in this version's code and deploy that; see weir help editions"
	report.Warnings = append(report.Warnings, fmt.Sprintf(
		"this version returns %s to edition 1, which can change stored values such as long numbers when it reads them\n%s",
		strings.Join(slices.Sorted(maps.Keys(lowered)), ", "), advice))
	misread, err := findMisread(ctx, c, lowered, report)
	switch {
	case err != nil:
		report.Warnings = append(report.Warnings, "cannot check for values of edition 2: "+err.Error())
	case misread == "":
	case c.Override:
		report.Warnings = append(report.Warnings, "edition 1 misreads "+misread)
	default:
		return status.Error(status.Conflict, "state-incompatible", "the state needs edition 2", fmt.Sprintf(
			"edition 1 would misread values that edition 2 has stored, such as %s; nothing was changed\n%s", misread, advice))
	}
	return nil
}

// findMisread describes a stored value that one of the functions would misread, or returns "". It
// searches all keys, because a sample would miss the few that were written since an upgrade.
func findMisread(ctx context.Context, c *Change, lowered map[string]*function, report *Report) (string, error) {
	state, release, err := c.Open(ctx)
	if state == nil {
		return "", err
	}
	defer release()
	wanted := jsonStates(state, lowered)
	wanted[stored.Timer.ID] = nil
	misread := ""
	err = scan(ctx, state, report, wanted, func(group map[uint16][]stored.Entry) bool {
		for id, entries := range group {
			for _, e := range entries {
				if s := wanted[id]; s != nil && len(s.values) == 0 && bytes.Contains(e.Value, []byte(valueTag)) {
					s.addEntry(&e)
				}
				if bytes.Contains(e.Value, []byte(readback.Envelope)) && (e.Delayed != nil || wanted[id].state.Windows != nil) {
					misread = "a message that waits for a timer or in a window"
				}
			}
		}
		return misread == ""
	})
	if misread != "" || err != nil {
		return misread, err
	}
	g := newGuests(c.Sandbox, c.Next)
	defer g.close()
	for _, id := range slices.Sorted(maps.Keys(wanted)) {
		if s := wanted[id]; s != nil && len(s.values) > 0 {
			if reads, err := s.readsTags(ctx, g); !reads {
				return fmt.Sprintf("state %q of %s %.200q", s.state.Name, s.function.Type, s.values[0].key), err
			}
		}
	}
	return "", nil
}

// jsonStates returns an empty sample for each JSON state of the functions, by the ID of its entries.
func jsonStates(state *statequery.Snapshot, of map[string]*function) map[uint16]*sample {
	samples := map[uint16]*sample{}
	for _, f := range of {
		for i := range f.States {
			if _, element, _ := f.States[i].Map(); element == "json" || f.States[i].Type == "json" {
				id, _ := stored.ValuesID(&state.Dictionary, f.Type, &f.States[i])
				samples[id] = &sample{function: f, state: &f.States[i], limit: 1}
			}
		}
	}
	return samples
}

// readsTags reports whether the module accepts the sample's tagged value, as weir.richJson does.
func (s *sample) readsTags(ctx context.Context, g *guests) (bool, error) {
	if !s.function.module.Description.ChecksState {
		return false, nil
	}
	_, cause, err := s.send(ctx, g, abi.KindCheck, s.values[0])
	return cause == "" && err == nil, err
}
