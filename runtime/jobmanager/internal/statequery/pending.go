package statequery

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// maxPending limits the items of a PendingView.
const maxPending = 100

// PendingView lists the delayed messages, service calls and held replies of one address.
type PendingView struct {
	Checkpoint uint64        `json:"checkpoint" doc:"Checkpoint that the list was read from."`
	Total      int           `json:"total"`
	Items      []PendingItem `json:"items" doc:"The earliest 100 items."`

	TotalHolds int                  `json:"totalHolds,omitempty"`
	Holds      []stored.PendingHold `json:"holds,omitempty" doc:"The first 100 tokens of held replies."`
}

// PendingItem is a delayed message or a service call.
type PendingItem struct {
	Token    string                 `json:"token,omitempty" doc:"Token of a delayed message, or Idempotency-Key of a call."`
	Due      time.Time              `json:"due" doc:"When the message is delivered, or when the call's current attempt is due."`
	Function string                 `json:"function" doc:"Receiving function type, followed by #handler for a named handler."`
	Key      string                 `json:"key" doc:"Receiving key."`
	Call     *functions.PendingCall `json:"call,omitempty" doc:"Present for a service call."`

	ID       string `json:"id,omitempty" doc:"Identifies a delayed message for an edit. Absent for a service call or a window timer."`
	KeyBytes []byte `json:"keyBytes,omitempty" doc:"The key in base64. Present only if the key is not valid UTF-8."`

	EventTime bool `json:"eventTime,omitempty" doc:"True for an event-time timer, which fires when the watermark reaches due."`
}

// Pending returns the pending work of an address, or nil if it has none.
func (c *Snapshot) Pending(ctx context.Context, function functions.TypeName, key string) (*PendingView, error) {
	id, known := c.Dictionary.FunctionID(function)
	if !known {
		return nil, nil
	}
	holds := held.ResponseKey(id, []byte(key), held.TokenName(nil))
	wanted := func(e *statestore.Entry) bool {
		return e.State == functions.DelayedState && delayed.SentBy(e.Key, id, key) ||
			e.State == functions.AnswersState && bytes.HasPrefix(e.Key, holds)
	}
	view := &PendingView{Checkpoint: c.Manifest.Number, Items: []PendingItem{}}
	group := functions.GroupOf(functions.Hash([]byte(key)), c.Manifest.KeyGroups)
	err := c.scan(ctx, group, group+1, wanted, func(block []byte) (bool, error) {
		for e, err := range statestore.EntriesThat(block, wanted) {
			if err == nil && e.State == functions.AnswersState {
				err = view.addHold(e.Key[len(holds):], e.Value, time.Now().UnixMilli())
			} else if err == nil {
				err = view.add(&e, c.Dictionary.Functions)
			}
			if err != nil {
				return false, fmt.Errorf("read pending messages of key group %d: %w", group, err)
			}
		}
		return false, nil
	})
	if err != nil || view.Total+view.TotalHolds == 0 {
		return nil, err
	}
	return view, nil
}

// add counts an entry, and lists it if it is among the earliest.
func (v *PendingView) add(e *statestore.Entry, names []functions.TypeName) error {
	var d delayed.Entry
	if err := d.Parse(e.Key, e.Value); err != nil || int(d.Message.Target) >= len(names) {
		return delayed.ErrCorrupt
	}
	target, key := functions.UserAddress(names[d.Message.Target], d.Message.Key)
	item := PendingItem{Token: string(d.Token), Due: time.UnixMilli(d.Due).UTC(), Function: target.String(), Key: string(key), EventTime: d.Event}
	if call := functions.Ext(d.Message.Ext, functions.TagCall); call != nil {
		item.Call = new(functions.PendingCall)
		if err := json.Unmarshal(call, item.Call); err != nil {
			return err
		}
		item.Function += "#" + item.Call.Handler
	} else if handler := abi.PseudoHeader(d.Message.Ext, abi.HeaderHandler); handler != nil {
		item.Function += "#" + string(handler)
	}
	if item.KeyBytes = BinaryKey(item.Key); item.Call == nil {
		item.ID = timerID(&d)
	}
	if functions.Ext(d.Message.Ext, functions.TagWindowTimer) != nil {
		item.Token, item.ID = "window-"+hex.EncodeToString(d.Token), "" // not editable, because only the timer removes its window
	}
	at, _ := slices.BinarySearchFunc(v.Items, item, func(a, b PendingItem) int {
		return cmp.Or(a.Due.Compare(b.Due), cmp.Compare(a.Token, b.Token))
	})
	v.Total++
	v.Items = slices.Insert(v.Items, at, item)[:min(v.Total, maxPending)]
	return nil
}

// addHold counts a token if requests wait for it, and lists it if it is among the first.
func (v *PendingView) addHold(token, value []byte, now int64) error {
	hold, err := stored.ParseHold(token, value, now)
	if hold.Requests == 0 {
		return err
	}
	at, _ := slices.BinarySearchFunc(v.Holds, hold, func(a, b stored.PendingHold) int { return cmp.Compare(a.Token, b.Token) })
	v.TotalHolds++
	v.Holds = slices.Insert(v.Holds, at, hold)[:min(v.TotalHolds, maxPending)]
	return nil
}
