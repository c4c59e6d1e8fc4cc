package erase

import (
	"context"
	"io"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/internal/stored/history"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// HistorySize is the amount of history that a function's keys have.
type HistorySize struct {
	Keys    int64 `json:"keys"`
	Entries int64 `json:"entries"`
	Bytes   int64 `json:"bytes"`
}

// History deletes the history of a function's keys from the checkpoint of an edit, or that of all
// functions if of is zero. It returns the sizes by function.
func History(ctx context.Context, e *rewrite.Edit, of functions.TypeName) (sizes map[string]HistorySize, _ error) {
	now, byGroup := time.Now().UnixMilli(), map[functions.KeyGroup]map[functions.TypeName]HistorySize{}
	all := checkpoint.GroupRange(0, e.Manifest.KeyGroups)
	err := e.Patch(ctx, all, stored.Filter{Kinds: []*stored.Kind{stored.History}}, func(group functions.KeyGroup, current stored.Group, out *statestore.BlockWriter) error {
		byGroup[group] = map[functions.TypeName]HistorySize{} // a retried write visits a group again
		for entry := range current {
			function, _ := functions.UserAddress(entry.Function, entry.Owner)
			if of != (functions.TypeName{}) && function != of {
				continue
			}
			out.Add(&statestore.Entry{State: entry.State, Key: entry.Key})
			if entry.Expires <= now {
				continue
			}
			size := byGroup[group][function]
			size.Bytes += int64(len(entry.Key) + len(entry.Value) + wire.EntryBytes)
			if isHistoryHead(entry) {
				size.Keys++
			} else {
				size.Entries++
			}
			byGroup[group][function] = size
		}
		return nil
	})
	sizes = map[string]HistorySize{}
	var freed wire.Stored
	for _, group := range byGroup {
		for function, size := range group {
			sum := sizes[function.String()]
			sizes[function.String()] = HistorySize{sum.Keys + size.Keys, sum.Entries + size.Entries, sum.Bytes + size.Bytes}
			freed.State += size.Bytes
		}
	}
	facts.Edit(e.Manifest, facts.Edited{Freed: freed})
	return sizes, err
}

// PlanHistory returns what History would delete from a checkpoint. It writes nothing.
func PlanHistory(ctx context.Context, storage checkpoint.Storage, m checkpoint.Manifest, names *functions.Dictionary, of functions.TypeName) (map[string]HistorySize, error) {
	return History(ctx, rewrite.Begin(&rewrite.Files{Storage: discardingStorage{storage}}, &m, names, nil), of)
}

// discardingStorage runs the writer of a file, but stores nothing.
type discardingStorage struct{ checkpoint.Storage }

func (discardingStorage) Create(_ context.Context, _ string, write func(io.Writer) error) error {
	return write(io.Discard)
}

func isHistoryHead(e *stored.Entry) bool {
	_, numbered := history.Sequence(e.Item)
	return e.Kind == stored.History && !numbered
}
