package statesql

import (
	"context"
	"maps"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/sqlquery"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
)

func windowsTable(s *source) sqlquery.Table {
	return sqlquery.Table{
		Name: "windows", Kind: "system", Keyed: true, Description: "Open windows. Windows that overlap are stored and listed as panes.",
		Columns: []sqlquery.Column{
			text("function", ""), text(sqlquery.KeyColumn, ""), text("window_start", ""), text("window_end", ""),
			untyped("accumulator", "of an aggregating window"), untyped("messages", "JSON array, if the window keeps its messages"),
			untyped("failed_firing", "contents of a window that awaits a redrive"),
		},
		Scan: s.scanWindows,
	}
}

func (s *source) scanWindows(ctx context.Context, key []byte, rows *sqlquery.Rows) error {
	specs := map[uint16]*functions.Windows{}
	for i := range s.job.Modules {
		for _, f := range s.job.Modules[i].Description.Functions {
			if at := jobspec.WindowState(f.States); at >= 0 {
				if id, known := stored.ValuesID(&s.Dictionary, f.Type, &f.States[at]); known {
					specs[id] = f.States[at].Windows
				}
			}
		}
	}
	return s.scan(ctx, stored.Filter{IDs: maps.Keys(specs), Owner: key}, func(group stored.Group) error {
		for _, c := range statequery.Collections(group) {
			for _, w := range statequery.OpenWindows(specs[c.State], c.Items) {
				rows.Optional(c.Function.String())
				rows.Text(c.Owner)
				rows.Time(w.From)
				rows.Time(w.To)
				addReadable(rows, w.Accumulator)
				addReadable(rows, w.Messages)
				addReadable(rows, w.FailedFiring)
				if err := rows.End(); err != nil {
					return err
				}
			}
		}
		return nil
	})
}
