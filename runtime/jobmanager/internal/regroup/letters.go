package regroup

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// letterState is the dead-letter state of one old key group.
type letterState struct {
	entries map[string][]byte
	ledgers map[functions.KeyGroup]*deadletter.Ledger
}

// addLetters moves each ledger with its marks and letters to its new home. Ledgers are not merged,
// because records in Kafka refer to them by number.
func (w *stateWriter) addLetters(old functions.KeyGroup, entries map[string][]byte) (err error) {
	s := letterState{entries, map[functions.KeyGroup]*deadletter.Ledger{}}
	var stored []deadletter.Letter
	for key := range entries {
		number, ok := deadletter.LedgerOf(key)
		if !ok || deadletter.Home(number, w.From.KeyGroups) != old {
			return unknown(fmt.Sprintf("dead-letter entry %.100q", key))
		}
		if s.ledgers[number] == nil {
			g, err := deadletter.DecodeGroup(number, entries)
			if err != nil {
				return fmt.Errorf("%w: %w", checkpoint.ErrDamaged, err)
			}
			s.ledgers[number], stored = &g.Ledger, append(stored, g.Letters...)
		}
	}
	slices.SortFunc(stored, func(a, b deadletter.Letter) int {
		return cmp.Or(cmp.Compare(a.Ref.Group, b.Ref.Group), cmp.Compare(a.Ref.Number, b.Ref.Number))
	})
	for i := range stored {
		l := &stored[i]
		kept := abi.PseudoHeader(l.Ext(), deadletter.HeaderKept) != nil && groupOf(l.Record.Key, w.From.KeyGroups) == old
		if window := groupOf(l.Record.Key, w.KeyGroups); kept && window != deadletter.Home(l.Ref.Group, w.KeyGroups) {
			s.transfer(l, window)
		}
	}
	for number, ledger := range s.ledgers {
		if entries[deadletter.LedgerKey(number)], err = json.Marshal(ledger); err != nil {
			return err
		}
		w.letters = append(w.letters, ledger.LetterCount)
	}
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		number, _ := deadletter.LedgerOf(key)
		w.add(deadletter.Home(number, w.KeyGroups), &statestore.Entry{State: deadletter.State, Key: []byte(key), Value: entries[key], Present: true})
	}
	return nil
}

// transfer moves the letter of a kept firing to the ledger of its window's group, because one task
// deletes both. The letter gets a new ID, but keeps the idempotency key of its redrives.
func (s *letterState) transfer(l *deadletter.Letter, group functions.KeyGroup) {
	from := s.ledgers[l.Ref.Group]
	if s.ledgers[group] == nil {
		s.ledgers[group] = &deadletter.Ledger{LetterCount: checkpoint.LetterCount{Group: group}, UID: from.UID, Owner: from.Owner}
	}
	to := s.ledgers[group]
	ref := deadletter.Ref{Place: deadletter.Stored, Group: group, Number: to.Next}

	var encoded []byte
	for part := 0; s.entries[deadletter.PartKey(l.Ref, part)] != nil; part++ {
		encoded = append(encoded, s.entries[deadletter.PartKey(l.Ref, part)]...)
		delete(s.entries, deadletter.PartKey(l.Ref, part))
	}
	var record router.EgressRecord
	_, _ = router.ParseEgress(encoded, &record) // l was decoded from it
	// The last header of a name counts.
	idempotency := cmp.Or(l.Fields[deadletter.HeaderIdempotency], deadletter.RedriveKey(l.Ref.String(), l.Record.Time))
	record.Ext = functions.AppendHeader(slices.Clip(record.Ext), []byte(deadletter.HeaderIdempotency), []byte(idempotency))
	record.Ext = functions.AppendHeader(record.Ext, []byte(deadletter.HeaderRef), []byte(ref.String()))
	for i, part := range slices.Collect(slices.Chunk(router.AppendEgress(nil, &record), deadletter.PartBytes)) {
		s.entries[deadletter.PartKey(ref, i)] = part
	}
	from.Stored, from.Bytes = from.Stored-1, from.Bytes-int64(len(encoded))
	to.Next, to.Stored, to.Bytes = to.Next+1, to.Stored+1, to.Bytes+int64(record.Size())
}
