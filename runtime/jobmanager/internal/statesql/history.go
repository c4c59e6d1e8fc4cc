package statesql

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/sqlquery"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/internal/stored/history"
)

// historyTable has no values, logs or error texts, because viewers can read every table.
func historyTable(s *source) sqlquery.Table {
	t := sqlquery.Table{Name: "history", Kind: "system", Description: "The last invocations of keys, without their values.", Keyed: s.keyed(), Columns: []sqlquery.Column{
		text("function", ""), text(sqlquery.KeyColumn, ""), integer("sequence", "position in the key's history, from 1"), text("time", "of the last attempt"),
		text("outcome", "succeeded, failed, refused, edited, imported or restored"), integer("failures", "failed attempts of the message"),
		integer("version", "of the job"), text("handler", ""), text("source", "ingress, http, function or migration"), text("origin", "topic[partition]@offset"),
		text("sender_function", ""), text("sender_key", ""), integer("replayed", "1 if it ran in the replay of a restore"), integer("cut", "1 if the size limit removed a part"),
		text("complete_since", "no entry of the key is missing after this time; NULL if the latest may be"),
	}}
	t.Scan = func(ctx context.Context, key []byte, rows *sqlquery.Rows) error {
		return s.scan(ctx, stored.Filter{Kinds: []*stored.Kind{stored.History}, Owner: key}, func(group stored.Group) error {
			return s.addHistories(rows, group)
		})
	}
	return t
}

// historyPart is a head or an entry that is not decoded yet.
type historyPart struct {
	function           functions.TypeName
	owner, item, value []byte
}

func byAddress(a, b historyPart) int {
	return cmp.Or(bytes.Compare(a.owner, b.owner), cmp.Compare(a.function.Namespace, b.function.Namespace), cmp.Compare(a.function.Name, b.function.Name))
}

// addHistories decodes one key at a time, because a decoded entry is much larger than a stored one.
func (s *source) addHistories(rows *sqlquery.Rows, group stored.Group) error {
	var parts []historyPart
	for e := range group {
		parts = append(parts, historyPart{e.Function, e.Owner, e.Item, e.Value})
	}
	slices.SortFunc(parts, byAddress)
	var past history.Past
	for i, part := range parts {
		function, key := functions.UserAddress(part.function, part.owner)
		if err := past.Add(part.item, part.value); err != nil {
			return fmt.Errorf("decode the history of %s %.200q: %w", function, key, err)
		}
		if i+1 < len(parts) && byAddress(part, parts[i+1]) == 0 {
			continue
		}
		if err := s.addHistory(rows, function, key, &past); err != nil {
			return err
		}
		past = history.Past{}
	}
	return nil
}

func (s *source) addHistory(rows *sqlquery.Rows, function functions.TypeName, key []byte, past *history.Past) error {
	since := past.CompleteSince(s.Dictionary.History[function.String()])
	for _, e := range past.Entries {
		rows.Optional(function.String())
		rows.Text(key)
		rows.Int(int64(e.Sequence))
		rows.Time(e.Time)
		rows.Optional(string(e.Outcome))
		rows.Int(int64(e.Failures))
		rows.Int(int64(e.Version))
		rows.Optional(e.Handler)
		rows.Optional(e.Source)
		rows.Optional(e.Origin)
		if e.Sender != nil {
			rows.Optional(e.Sender.Function)
			rows.Optional(e.Sender.Key)
		} else {
			rows.Null()
			rows.Null()
		}
		rows.Bool(e.Replayed)
		rows.Bool(e.Cut())
		addTimes(rows, max(since.UnixMilli(), 0))
		if err := rows.End(); err != nil {
			return err
		}
	}
	return nil
}
