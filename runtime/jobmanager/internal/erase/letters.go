package erase

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
)

// letter is a stored dead letter or late record.
type letter struct {
	deadletter.Letter
	parts []string // keys of its entries
	size  int
	owner Address
}

// ownedLetters returns the letters of erased addresses among the dead-letter entries of a block. One
// epoch writes all parts of a letter, so a block has all of them or none.
func (p *pass) ownedLetters(entries map[string][]byte) (owned []letter, err error) {
	for key := range entries {
		name, first := strings.CutSuffix(key, "/0")
		if !first {
			continue
		}
		ref, _ := deadletter.ParseRef(name) // if it is invalid, decoding fails
		var l letter
		var encoded []byte
		for part := key; entries[part] != nil; part = deadletter.PartKey(ref, len(l.parts)) {
			l.parts, encoded = append(l.parts, part), append(encoded, entries[part]...)
		}
		if l.Letter, err = deadletter.Decode(encoded); err != nil {
			return nil, fmt.Errorf("dead letter %s: %w", name, err)
		}
		function, _ := functions.ParseTypeName(l.Fields[deadletter.HeaderFunction]) // zero if there is none
		l.owner = Address{function, cmp.Or(l.Fields[deadletter.HeaderKey], string(l.Record.Key))}
		if p.match(function, []byte(l.owner.Key)) {
			l.Ref, l.size = ref, len(encoded)
			owned = append(owned, l)
		}
	}
	return owned, nil
}

// eraseLetters deletes the stored letters of a key group, and marks those in Kafka as deleted.
func (p *pass) eraseLetters(group functions.KeyGroup, entries map[string][]byte) error {
	owned, err := p.ownedLetters(entries)
	if err != nil {
		return err
	}
	write := func(key string, value []byte) {
		entries[key] = value
		p.write(group, entryID{deadletter.State, key}, value, 0)
	}
	for _, count := range p.Manifest.Letters {
		if deadletter.Home(count.Group, p.Manifest.KeyGroups) != group {
			continue
		}
		var ledger deadletter.Ledger
		if err := json.Unmarshal(entries[deadletter.LedgerKey(count.Group)], &ledger); err != nil {
			return fmt.Errorf("decode the dead-letter ledger of key group %d: %w", count.Group, err)
		}
		for i := range owned {
			if l := &owned[i]; l.Ref.Group == count.Group {
				ledger.Remove(l.Ref.Place, &l.Letter, l.size)
				p.counts[Item{l.owner, letterKinds[l.Ref.Place]}]++
				p.freed.State += int64(l.size)
				for _, part := range l.parts {
					write(part, nil)
				}
			}
		}
		for _, ref := range p.letters {
			old := deadletter.Mark(entries[ref.String()])
			later := ref.Place == deadletter.Topic && ref.Number >= ledger.Next // than a restore point
			if ref.Group == count.Group && old != deadletter.Deleted && !later {
				ledger.Close(ref.Ref, old)
				p.counts[Item{ref.Address, "dead letters in Kafka"}]++
				write(ref.String(), []byte(deadletter.Deleted))
			}
		}
		value, err := json.Marshal(ledger)
		if err != nil {
			return err
		}
		write(deadletter.LedgerKey(count.Group), value)
		p.CountLetters(&ledger)
	}
	return nil
}

var letterKinds = map[deadletter.Place]string{deadletter.Stored: "dead letters", deadletter.KeptLate: "late records"}
