package rewrite

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

var onlyLetters = stored.Filter{Kinds: []*stored.Kind{stored.DeadLetter}}

type ledgers map[functions.KeyGroup]deadletter.Ledger

func (all ledgers) add(e *stored.Entry) error {
	group, _ := deadletter.LedgerOf(string(e.Key))
	if string(e.Key) != deadletter.LedgerKey(group) {
		return nil
	}
	var l deadletter.Ledger
	if err := json.Unmarshal(e.Value, &l); err != nil {
		return fmt.Errorf("decode the dead-letter ledger of key group %d: %w", group, err)
	}
	all[group] = l
	return nil
}

// CountLetters must follow a change to a dead-letter ledger.
func (e *Edit) CountLetters(l *deadletter.Ledger) {
	facts.Edit(e.Manifest, facts.Edited{Letters: []checkpoint.LetterCount{l.LetterCount}})
}

// ContinueLetters follows ReturnTo. Dead letters in Kafka outlive the state that is replaced, so the
// restored ledgers must not use their numbers again.
func (e *Edit) ContinueLetters(ctx context.Context, replaced *checkpoint.Manifest) error {
	var homes checkpoint.GroupSet
	for _, count := range replaced.Letters {
		home := int(deadletter.Home(count.Group, replaced.KeyGroups))
		homes = checkpoint.UnionOf(homes, checkpoint.GroupRange(home, home+1))
	}
	later := ledgers{}
	collect := func(_ functions.KeyGroup, entries stored.Group) error { return stored.Each(later.add)(entries) }
	if err := e.Scan(ctx, replaced, homes, stored.NewReader(e.Dictionary, onlyLetters), 0, collect); err != nil {
		return err
	}
	ids := slices.Sorted(maps.Keys(later))
	return e.Patch(ctx, homes, onlyLetters, func(group functions.KeyGroup, current stored.Group, out *statestore.BlockWriter) error {
		restored := ledgers{}
		if err := stored.Each(restored.add)(current); err != nil {
			return err
		}
		for _, id := range ids {
			l := restored[id]
			if deadletter.Home(id, replaced.KeyGroups) != group || !l.ContinueAfter(new(later[id])) {
				continue
			}
			value, _ := json.Marshal(&l) // it was decoded from JSON
			key := []byte(deadletter.LedgerKey(id))
			out.Add(&statestore.Entry{Group: group, State: deadletter.State, Hash: functions.Hash(key), Key: key, Value: value, Present: true})
			e.CountLetters(&l)
		}
		return nil
	})
}
