package statesql

import (
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/sqlquery"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/runtime/jobmanager/internal/deadletters"
)

func lettersTable(s *source) sqlquery.Table {
	return sqlquery.Table{
		Name: "dead_letters", Kind: "system", Description: "Dead letters in the checkpoint and in Kafka, with the latest failure of each message.",
		Columns: []sqlquery.Column{
			text("id", "as for weir dlq"), text("time", ""), text("function", "NULL if the record was not routed"), text(sqlquery.KeyColumn, ""),
			text("source", "position of the input record"), integer("attempts", ""), text("cause", ""), text("value", "the message"),
			integer("redriven", "1 after a successful redrive"),
		},
		Scan: func(ctx context.Context, _ []byte, rows *sqlquery.Rows) error {
			if err := s.shortcut.usePinned(); err != nil {
				return err
			}
			return s.letters(ctx, func(l *deadletters.Letter, redriven bool) error {
				rows.Optional(l.ID)
				rows.Time(l.Time)
				rows.Optional(l.Function)
				rows.Optional(l.Key)
				rows.Optional(l.Source)
				rows.Int(int64(l.Attempts))
				rows.Optional(l.Cause)
				if l.Value == nil {
					rows.Null()
				} else {
					rows.Text(statefun.MessageText(functions.Ext(l.Ext, functions.TagType), l.Value))
				}
				rows.Bool(redriven)
				return rows.End()
			})
		},
	}
}
