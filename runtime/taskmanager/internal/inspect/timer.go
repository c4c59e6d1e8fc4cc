package inspect

import (
	"bytes"
	"net/http"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore"
)

// editTimer cancels or reschedules a delayed message that the address of m has sent. Its old alarm
// becomes stale, as when a function replaces a timer.
func (s *Server) editTimer(m *functions.Message, edit *wire.TimerEdit) (*router.Problem, error) {
	if s.scope.Plan.Functions[m.Target].Windows != nil {
		return fixedTimer("the timers of a window function fire and remove its windows"), nil
	}
	d := delayed.Entry{Message: functions.Message{Sender: m.Target, SenderKey: m.Key}, Token: edit.Token, Number: edit.Number}
	name := d.AppendKey(nil)
	place := statestore.Entry{Group: s.scope.GroupOf(m.Key), State: functions.DelayedState, Hash: functions.Hash(name), Key: name}
	found := []statestore.Entry{place}
	if err := s.state.Read(s.scope.Now, found); err != nil {
		return nil, err
	}
	if found[0].Present {
		if err := d.Parse(name, bytes.Clone(found[0].Value)); err != nil {
			return nil, err
		}
	}
	if !found[0].Present || d.Due != edit.Due || functions.Ext(d.Message.Ext, functions.TagCall) != nil {
		return &router.Problem{Type: "unknown-timer", Title: "no such timer", Status: http.StatusNotFound, Docs: "docs/reference/errors.md#unknown-timer",
			Detail: "the timer has fired, or was canceled or replaced; list the key's timers again"}, nil
	}
	writes := []statestore.Entry{place}
	if edit.NewDue != 0 {
		if d.Event {
			return fixedTimer("an event-time timer can be canceled, but only its function can move it"), nil
		}
		d.Due = edit.NewDue
		writes = append(writes, s.timers.Schedule(place.Group, &d))
	}
	s.scope.Changed()
	return nil, s.state.Write(writes)
}

func fixedTimer(reason string) *router.Problem {
	return &router.Problem{Type: "state-value", Title: "cannot edit this timer", Status: http.StatusUnprocessableEntity, Docs: "docs/reference/errors.md#state-value",
		Detail: reason + "; nothing was changed"}
}
