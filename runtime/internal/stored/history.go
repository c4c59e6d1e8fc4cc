package stored

import (
	"github.com/weir-run/weir/internal/shared/sqlquery"
	"github.com/weir-run/weir/runtime/internal/stored/history"
)

// invocations has no values, because viewers can read every table.
var invocations = sqlquery.Table{Name: "history", Description: "The last invocations of keys, for functions with history.", Columns: []sqlquery.Column{
	{Name: "sequence", Type: integer}, {Name: "time", Type: text}, {Name: "outcome", Type: text},
}}

func decodeHistory(e *Entry, _ int64) ([]any, error) {
	sequence, ok := history.Sequence(e.Item)
	if !ok {
		return nil, nil
	}
	entry, err := history.Parse(e.Value)
	if err != nil {
		return nil, err
	}
	return []any{int64(sequence), entry.Time, string(entry.Outcome)}, nil
}
