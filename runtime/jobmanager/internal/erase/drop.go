package erase

import (
	"context"
	"encoding/json"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Selects is called once for each pending message, and reports whether to drop it. entry is nil for a
// queued message.
type Selects func(m *functions.Message, entry *stored.Entry) bool

// dropper is a pass that removes messages, and erases no address.
type dropper struct {
	*pass
	selects  Selects
	requests []droppedRequest
}

// droppedRequest is a request that its client may send again.
type droppedRequest struct {
	function                  uint16
	key, idempotency, handler string
}

// Drop removes pending messages from the checkpoint of an edit. Those who wait for them get
// held.Dropped. inState says whether to search the state for delayed and waiting messages.
func Drop(ctx context.Context, e *rewrite.Edit, selects Selects, inState bool) error {
	d := &dropper{pass: New(func(functions.TypeName, []byte) bool { return false }, nil).begin(e, false), selects: selects}
	d.gone, d.drops = &held.Dropped, d.dropQueued
	if inState {
		if err := d.dropStored(ctx); err != nil {
			return err
		}
	}
	if err := d.filterQueues(ctx); err != nil {
		return err
	}
	if err := d.markRequests(ctx); err != nil {
		return err
	}
	d.reportFreed()
	return d.addDelta(ctx)
}

func (d *dropper) dropStored(ctx context.Context) error {
	reader := stored.NewReader(d.Dictionary, stored.Filter{Kinds: []*stored.Kind{stored.Timer, stored.Waiting}})
	return d.Scan(ctx, d.Manifest, checkpoint.GroupRange(0, d.Manifest.KeyGroups), reader, 0, func(group functions.KeyGroup, entries stored.Group) error {
		var m functions.Message
		for e := range entries {
			e.Delayed.Unwrap(&m)
			if d.selects(&m, e) {
				d.drop(&m)
				d.write(group, entryID{e.State, string(e.Key)}, nil, 0)
				d.free(e, nil)
			}
		}
		return nil
	})
}

func (d *dropper) dropQueued(m *functions.Message) bool {
	if !d.selects(m, nil) {
		return false
	}
	d.drop(m)
	return true
}

func (d *dropper) drop(m *functions.Message) {
	d.abandon(m)
	if name := functions.Ext(m.Ext, functions.TagIdempotency); name != nil && m.Kind == functions.KindRequest {
		d.requests = append(d.requests, droppedRequest{m.Target, string(m.Key), string(name), string(abi.PseudoHeader(m.Ext, abi.HeaderHandler))})
	}
}

// markRequests stores a response for each dropped request, so that it does not run if it is sent
// again. A request that only repeats an earlier one keeps that response.
func (d *dropper) markRequests(ctx context.Context) error {
	byGroup := map[functions.KeyGroup][]droppedRequest{}
	var groups []functions.KeyGroup
	for _, r := range d.requests {
		group := functions.GroupOf(functions.Hash([]byte(r.key)), d.Manifest.KeyGroups)
		if byGroup[group] == nil {
			groups = append(groups, group)
		}
		byGroup[group] = append(byGroup[group], r)
	}
	reader := stored.NewReader(d.Dictionary, stored.Filter{Kinds: []*stored.Kind{stored.Response}})
	return d.Scan(ctx, d.Manifest, groupSet(groups), reader, d.now, func(group functions.KeyGroup, entries stored.Group) error {
		responses := map[string][]byte{}
		for e := range entries {
			responses[string(e.Key)] = e.Value
		}
		for _, r := range byGroup[group] {
			if err := d.mark(group, r, responses); err != nil {
				return err
			}
		}
		return nil
	})
}

func (d *dropper) mark(group functions.KeyGroup, r droppedRequest, responses map[string][]byte) error {
	name := []byte(r.idempotency)
	own := string(held.ResponseKey(r.function, []byte(r.key), held.HandlerName(r.handler, name)))
	if responses[own] != nil {
		return nil
	}
	if first := responses[string(held.ResponseKey(r.function, []byte(r.key), name))]; first != nil {
		var earlier held.Response
		if err := json.Unmarshal(first, &earlier); err != nil || earlier.Handler == nil || *earlier.Handler == r.handler {
			return err
		}
	}
	marker, err := json.Marshal(held.Response{Answer: held.Marker(name, &held.Dropped), Handler: &r.handler})
	d.write(group, entryID{functions.AnswersState, own}, marker, d.now+markerTTL.Milliseconds())
	return err
}
