package erased

import (
	"errors"
	"fmt"
	"time"

	"github.com/weir-run/weir/functions"
)

const listFormat = 1

// ErasureList is the part of a Ledger that an operator keeps outside Weir, to repeat the erasures
// after restoring a backup.
type ErasureList struct {
	Format   int             `json:"format" doc:"Version of this format: 1."`
	Salt     string          `json:"salt" doc:"UID of the job that made the first erasure."`
	Erasures []ListedErasure `json:"erasures" doc:"Oldest first."`
}

// ListedErasure is an exported Erasure.
type ListedErasure struct {
	Time     time.Time `json:"time" doc:"Together with function, it identifies the erasure."`
	Function string    `json:"function,omitempty" doc:"Absent for all functions."`
	Hashes   []byte    `json:"hashes" doc:"For each key, the first 16 bytes of the SHA-256 of the salt, a zero byte and the key."`
}

// Export returns all erasures.
func (l *Ledger) Export() ErasureList {
	list := ErasureList{Format: listFormat, Salt: l.uid, Erasures: []ListedErasure{}}
	for _, e := range l.Erasures {
		list.Erasures = append(list.Erasures, ListedErasure{e.Time.UTC(), e.Function, e.Hashes})
	}
	return list
}

// Lacking returns the erasures of a list that l does not have. The others must not be repeated,
// because their keys may have new data. An empty l takes the list's salt, so that they can be added.
func (l *Ledger) Lacking(list *ErasureList) (*Ledger, error) {
	switch {
	case list.Format != listFormat || list.Salt == "":
		return nil, fmt.Errorf("it needs format %d and a salt; use the output of weir state erasures", listFormat)
	case list.Salt == l.uid:
	case len(l.Erasures) > 0:
		return nil, errors.New("it is from another job, and this job already has erasures with a different salt; erase the keys by name")
	default:
		l.uid, l.inherited = list.Salt, true
	}
	type id struct {
		time     int64
		function string
	}
	has := map[id]bool{}
	for _, e := range l.Erasures {
		has[id{e.Time.UnixNano(), e.Function}] = true
	}
	lacking := &Ledger{uid: l.uid}
	for i, e := range list.Erasures {
		_, err := functions.ParseTypeName(e.Function)
		if err != nil && e.Function != "" || len(e.Hashes) == 0 || len(e.Hashes)%hashBytes != 0 || e.Time.IsZero() {
			return nil, fmt.Errorf("erasure %d has an invalid time, function or hash; use an unchanged copy", i+1)
		}
		if !has[id{e.Time.UnixNano(), e.Function}] {
			lacking.Add(&Erasure{Function: e.Function, Hashes: e.Hashes})
		}
	}
	return lacking, nil
}

// Keys returns the number of distinct keys.
func (l *Ledger) Keys() int { return len(l.byHash) }
