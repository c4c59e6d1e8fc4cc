package erase

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/sdk/workflow"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// owns reports whether an entry belongs to an erased address. Shared state belongs to none.
func (p *pass) owns(e *stored.Entry) bool {
	return e.Regroup == stored.ByOwner && p.match(e.Function, e.Owner)
}

// receives reports whether an entry is a delayed message to an erased address.
func (p *pass) receives(e *stored.Entry) bool {
	return e.Delayed != nil && p.match(e.Delayed.Target, e.Delayed.Message.Key)
}

// matchID is Match for a function's number.
func (p *pass) matchID(function uint16, key []byte) bool {
	return int(function) < len(p.Dictionary.Functions) && p.match(p.Dictionary.Functions[function], key)
}

// eraseState collects the changes to keyed state.
func (p *pass) eraseState(ctx context.Context) error { return p.eachAffected(ctx, p.eraseGroup) }

// eachAffected visits the key groups that may have data of the erased addresses.
func (p *pass) eachAffected(ctx context.Context, visit func(functions.KeyGroup, []byte) error) (err error) {
	var affected []functions.KeyGroup
	for _, ref := range slices.Concat(p.Manifest.Bases, p.Manifest.Deltas) {
		s, err := p.survey(ctx, ref)
		if err != nil {
			return err
		}
		affected = append(affected, s.groups...)
	}
	for _, ref := range p.letters {
		affected = append(affected, deadletter.Home(ref.Group, p.Manifest.KeyGroups))
	}
	groups := groupSet(affected)
	state, err := checkpoint.OpenState(ctx, p.Storage, p.Manifest.Only(groups), 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, state.Close()) }()
	state.Unpaced()
	for group := range groups.All {
		block, err := state.Group(ctx, group)
		if err == nil {
			err = visit(group, block)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *pass) eraseGroup(group functions.KeyGroup, block []byte) error {
	letters := map[string][]byte{}
	err := p.reader.Read(block, stored.Each(func(e *stored.Entry) error {
		switch {
		case e.Kind == stored.DeadLetter:
			letters[string(e.Key)] = e.Value
		case p.owns(e):
			return p.eraseEntry(e)
		case p.receives(e):
			p.counts.Add(e.Delayed.Target, e.Delayed.Message.Key, "delayed messages from other keys")
			p.abandon(&e.Delayed.Message)
			p.free(e, nil)
			p.write(group, entryID{e.State, string(e.Key)}, nil, 0)
		}
		return nil
	}))
	if err != nil {
		return err
	}
	return p.eraseLetters(group, letters)
}

// eraseEntry deletes an entry of an erased address, or replaces it with a marker.
func (p *pass) eraseEntry(e *stored.Entry) (err error) {
	var marker []byte
	var expires int64
	if e.Expires == 0 || e.Expires > p.now {
		marker, expires, err = p.conclude(e)
		if err != nil {
			return fmt.Errorf("erase %s of %s: %w", e.Kind.Name, e.Function, err)
		}
		if (marker == nil || !bytes.Equal(marker, e.Value)) && !isHistoryHead(e) {
			p.counts.Add(e.Function, e.Owner, e.Kind.Name)
		}
		p.free(e, marker)
	}
	if marker != nil || !p.purge { // a purge leaves nothing to delete, and a deletion would name the key
		p.write(e.Group, entryID{e.State, string(e.Key)}, marker, expires)
	}
	return nil
}

// conclude notifies those who wait for an entry, and returns its marker, if it needs one.
func (p *pass) conclude(e *stored.Entry) (marker []byte, expires int64, err error) {
	switch {
	case e.Delayed != nil:
		p.abandon(&e.Delayed.Message)
	case e.Kind == stored.HeldReply:
		waiters, err := held.ParseWaiters(e.Value, p.now)
		for i := range waiters {
			p.failCaller(waiters[i].Caller)
		}
		return nil, 0, err
	case e.Kind == stored.Response:
		return p.responseMarker(e.Item, e.Value, e.Expires)
	case e.Kind == stored.Run:
		run, err := workflow.ParseRun(e.Value)
		if err != nil || run.Status == workflow.NotStarted {
			return nil, 0, err
		}
		if run.Erased() {
			return bytes.Clone(e.Value), e.Expires, nil
		}
		head, callers := run.Erase(p.now, p.now+markerTTL.Milliseconds())
		for _, caller := range callers {
			p.failCaller(caller)
		}
		p.failRequest(run.Link)
		facts.Edit(p.Manifest, facts.Edited{EndedRuns: true})
		return head.Encode(), head.Expires, nil
	}
	return nil, 0, nil
}
