package statequery

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/sdk/abi"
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

// PendingItem is a delayed message, a waiting message or a service call.
type PendingItem struct {
	Token    string                 `json:"token,omitempty" doc:"Token of a delayed message, or Idempotency-Key of a call."`
	Due      time.Time              `json:"due" doc:"When the message is delivered, or when the call's current attempt is due."`
	Function string                 `json:"function" doc:"Receiving function type, followed by #handler for a named handler."`
	Key      string                 `json:"key" doc:"Receiving key."`
	Call     *functions.PendingCall `json:"call,omitempty" doc:"Present for a service call."`

	ID       string `json:"id,omitempty" doc:"Identifies a delayed message for an edit. Absent for a service call, a window timer or a waiting message."`
	KeyBytes []byte `json:"keyBytes,omitempty" doc:"The key in base64. Present only if the key is not valid UTF-8."`

	EventTime bool `json:"eventTime,omitempty" doc:"True for an event-time timer, which fires when the watermark reaches due."`
	Waiting   bool `json:"waiting,omitempty" doc:"True for a message that waits for the watermark of this ordered function. Due is its event time."`
}

// Pending returns the pending work of an address, or nil if it has none.
func (c *Snapshot) Pending(ctx context.Context, function functions.TypeName, key string) (*PendingView, error) {
	view := &PendingView{Checkpoint: c.Manifest.Number, Items: []PendingItem{}}
	err := c.Owned(ctx, function, key, view.add, stored.Timer, stored.ServiceCall, stored.WindowTimer, stored.Waiting, stored.HeldReply)
	if err != nil || view.Total+view.TotalHolds == 0 {
		return nil, err
	}
	return view, nil
}

// add counts an entry, and lists it if it is among the earliest.
func (v *PendingView) add(e *stored.Entry) (err error) {
	if e.Kind == stored.HeldReply {
		return v.addHold(e.Item, e.Value, time.Now().UnixMilli())
	}
	d := e.Delayed
	target, key := functions.UserAddress(d.Target, d.Message.Key)
	item := PendingItem{Token: string(d.Token), Due: time.UnixMilli(d.Due).UTC(), Function: target.String(), Key: string(key), EventTime: d.Event}
	item.KeyBytes = BinaryKey(item.Key)
	if handler := abi.PseudoHeader(d.Message.Ext, abi.HeaderHandler); handler != nil {
		item.Function += "#" + string(handler)
	}
	switch e.Kind {
	case stored.ServiceCall:
		if item.Call, err = d.Call(); err != nil {
			return e.Damaged()
		}
		item.Function = target.String() + "#" + item.Call.Handler
	case stored.WindowTimer: // not editable, because only the timer removes its window
		item.Token = "window-" + hex.EncodeToString(d.Token)
	case stored.Waiting:
		item.Waiting = true
	default:
		item.ID = timerID(&d.Entry)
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

// timerID identifies a delayed message among those of its sender. It includes the due time, so it
// does not match a later message with the same token.
func timerID(d *delayed.Entry) string {
	b := binary.LittleEndian.AppendUint64(nil, uint64(d.Due))
	return base64.RawURLEncoding.EncodeToString(append(binary.LittleEndian.AppendUint64(b, d.Number), d.Token...))
}

// ParseTimerID returns the due time, number and token in the ID of a PendingItem.
func ParseTimerID(id string) (d delayed.Entry, ok bool) {
	b, err := base64.RawURLEncoding.DecodeString(id)
	if err != nil || len(b) < 16 || len(b) > 16+abi.MaxToken {
		return d, false
	}
	return delayed.Entry{Due: int64(binary.LittleEndian.Uint64(b)), Number: binary.LittleEndian.Uint64(b[8:]), Token: b[16:]}, true
}
