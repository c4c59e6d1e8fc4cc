// Package pending counts, lists and selects the pending messages of a checkpoint. See [Survey].
package pending

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/shared/messageplan"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/sdk/abi"
)

const (
	// maxClasses limits the counts that name a handler, because senders choose those names.
	maxClasses = 1000
	// previewBytes limits the value of a listed message.
	previewBytes = 1024
)

// Survey counts the messages that match a selection, and decides which of them a drop removes.
// Listings, plans and drops all use it, so they agree.
//
// A message is pending in a task's queue, or in state if it is delayed or waits for a watermark.
// Service calls are not messages yet, so a Survey does not see them.
type Survey struct {
	Limit    int  // of the listed messages
	Dropping bool // it leaves delayed messages, unless they are selected

	selection messageplan.Selection
	function  functions.TypeName
	names     []functions.TypeName
	workflows map[functions.TypeName]bool
	schedules []functions.Schedule

	view   messageplan.PendingMessages
	counts map[messageplan.PendingClass]*messageplan.PendingTarget
}

// Invalid returns the error for a selection that cannot be used.
func Invalid(format string, args ...any) error {
	return status.Error(status.Malformed, "bad-message-selection", "invalid selection of messages", fmt.Sprintf(format, args...))
}

// NewSurvey returns an empty Survey. It refuses a function that the job has never had.
func NewSurvey(selection messageplan.Selection, names *functions.Dictionary, job *functions.Job) (_ *Survey, err error) {
	s := &Survey{
		selection: selection, names: names.Functions, schedules: job.Schedules,
		workflows: map[functions.TypeName]bool{}, counts: map[messageplan.PendingClass]*messageplan.PendingTarget{},
	}
	for _, state := range names.States {
		if state.State == functions.WorkflowState {
			s.workflows[state.Function] = true
		}
	}
	for _, m := range job.Modules {
		for i := 0; m.Description != nil && i < len(m.Description.Functions); i++ {
			f := &m.Description.Functions[i]
			s.workflows[f.Type] = f.Workflow != nil // a function may have taken the name
		}
	}
	if selection.Function == "" {
		return s, nil
	}
	if s.function, err = functions.ParseTypeName(selection.Function); err != nil {
		return nil, Invalid("%v", err)
	}
	remote := functions.TypeName{Namespace: s.function.Namespace, Name: functions.Wildcard}
	if s.function == remote || !slices.Contains(s.names, s.function) && !slices.Contains(s.names, remote) {
		return nil, Invalid("job %s has no function %s; weir messages count %[1]s lists the targets", qualified.Name(job.Name), s.function)
	}
	return s, nil
}

// ReadQueues adds the queued messages of a checkpoint.
func (s *Survey) ReadQueues(ctx context.Context, c *statequery.Snapshot) error {
	_, err := c.Queued(ctx, math.MaxInt64, func(m *functions.Message) { s.Add(m, nil) })
	return err
}

// ReadState adds the messages in a checkpoint's state.
func (s *Survey) ReadState(ctx context.Context, c *statequery.Snapshot) error {
	return c.Scan(ctx, stored.Filter{Kinds: []*stored.Kind{stored.Timer, stored.Waiting}}, stored.Each(func(e *stored.Entry) error {
		var m functions.Message
		e.Delayed.Unwrap(&m)
		s.Add(&m, e)
		return nil
	}))
}

// Add counts m if it is selected, and reports whether a drop removes it. entry is nil for a queued message.
func (s *Survey) Add(m *functions.Message, entry *stored.Entry) (drop bool) {
	if int(m.Target) >= len(s.names) {
		return false
	}
	target, key := functions.UserAddress(s.names[m.Target], m.Key)
	handler, want := string(abi.PseudoHeader(m.Ext, abi.HeaderHandler)), &s.selection
	if want.Function != "" && target != s.function || want.Handler != "" && handler != want.Handler ||
		want.Key != "" && string(key) != want.Key || !bytes.HasPrefix(key, []byte(want.Prefix)) {
		return false
	}
	class := messageplan.PendingClass{Function: target.String(), Handler: handler, Kind: s.kindOf(m, target, handler), Status: messageplan.Queued}
	switch {
	case entry == nil:
	case entry.Kind == stored.Waiting:
		class.Status = messageplan.Waiting
	default:
		class.Status = messageplan.Delayed
		if entry.Delayed.IsTimer() || entry.Delayed.Event || class.Kind == kindResult {
			class.Kind = kindTimer
		}
	}
	delayed := class.Status == messageplan.Delayed
	if want.Starts && class.Kind != kindStart || want.Delayed && !delayed {
		return false
	}
	class.Kept = !droppable(class.Kind) || s.Dropping && delayed && !want.Delayed
	s.count(class, m)
	if len(s.view.Items) < s.Limit {
		s.list(class, key, m, entry)
	}
	return !class.Kept
}

func (s *Survey) count(class messageplan.PendingClass, m *functions.Message) {
	if s.counts[class] == nil && len(s.counts) >= maxClasses {
		class.Handler = "*"
	}
	if s.counts[class] == nil {
		s.counts[class] = &messageplan.PendingTarget{PendingClass: class}
	}
	count, size := s.counts[class], int64(m.Size())
	count.Messages, count.Bytes = count.Messages+1, count.Bytes+size
	s.view.Messages, s.view.Bytes = s.view.Messages+1, s.view.Bytes+size
	if class.Kept {
		return
	}
	s.view.Droppable++
	if link, _ := held.LinkOf(m.Ext); link.Credit > 0 || held.AwaitsReply(m) {
		s.view.Awaited++
	}
}

func (s *Survey) list(class messageplan.PendingClass, key []byte, m *functions.Message, entry *stored.Entry) {
	item := messageplan.PendingMessage{
		PendingClass: class, Key: string(key), KeyBytes: statequery.BinaryKey(string(key)),
		Time: timeOf(m.Time), Attempts: int(m.Attempts), Size: len(m.Value),
	}
	if int(m.Sender) < len(s.names) {
		sender, _ := functions.UserAddress(s.names[m.Sender], m.SenderKey)
		item.Sender = sender.String()
	}
	if class.Status == messageplan.Delayed {
		item.Due = new(timeOf(entry.Delayed.Due))
	}
	if start := m.Value[:min(len(m.Value), previewBytes)]; utf8.Valid(m.Value) {
		item.Value = strings.ToValidUTF8(string(start), "")
	} else {
		item.ValueBytes = bytes.Clone(start)
	}
	s.view.Items = append(s.view.Items, item)
}

// timeOf limits a time to the years 0 to 9999, which JSON can represent.
func timeOf(millis int64) time.Time {
	return time.UnixMilli(min(max(millis, -62167219200000), 253402300799999)).UTC()
}

// View returns what was added from a checkpoint.
func (s *Survey) View(checkpoint uint64) messageplan.PendingMessages {
	view := s.view
	view.Checkpoint, view.Targets = checkpoint, []messageplan.PendingTarget{}
	for _, count := range s.counts {
		view.Targets = append(view.Targets, *count)
	}
	slices.SortFunc(view.Targets, func(a, b messageplan.PendingTarget) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Function, b.Function), cmp.Compare(a.Handler, b.Handler),
			cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Status, b.Status))
	})
	return view
}

// HasOrdered reports whether a job's queued messages can move to its state, to wait for a watermark.
func HasOrdered(job *functions.Job) bool {
	return slices.ContainsFunc(job.Modules, func(m functions.Module) bool {
		return m.Description != nil && slices.ContainsFunc(m.Description.Functions, func(f functions.FunctionSpec) bool { return f.EventTime.Order() != nil })
	})
}
