package erase

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/sdk/workflow"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Repeat applies the erasures after a restore point to an edit that has returned to it from
// replaced. It also records in the ledger whether ingresses skip the keys' records.
func Repeat(ctx context.Context, e *rewrite.Edit, replaced *checkpoint.Manifest, restore *registry.Restore) error {
	ledger, err := erased.Read(ctx, e.Storage, e.Manifest)
	if err != nil || len(ledger.Erasures) == 0 {
		return err
	}
	for _, entry := range ledger.Erasures {
		if restore.Replaces == nil && restore.ErasedRecords == "" { // it reverts a restore
			entry.Skip = entry.Skipped
		} else {
			entry.Skip, entry.Skipped = restore.ErasedRecords == erased.SkipRecords, entry.Skip
		}
	}
	err = e.SetErasures(ctx, e.Manifest, ledger)
	later := ledger.After(restore.Checkpoint)
	if err != nil || len(later.Erasures) == 0 {
		return err
	}
	p := repeating(later).begin(e, false)
	if err := p.eraseState(ctx); err != nil {
		return err
	}
	if err := p.eraseMessages(ctx); err != nil {
		return err
	}
	// The marker of a run would reject the records that the user has chosen to read.
	if err := p.copyMarkers(ctx, replaced, restore.ErasedRecords != erased.ReadRecords); err != nil {
		return err
	}
	return p.addDelta(ctx)
}

// copyMarkers copies the markers of responses, and optionally of runs, from another checkpoint.
func (p *pass) copyMarkers(ctx context.Context, m *checkpoint.Manifest, runs bool) error {
	from := p.begin(&rewrite.Edit{Files: p.Files, Manifest: m, Dictionary: p.Dictionary}, false)
	markers := map[entryID]statestore.Entry{}
	collect := func(group functions.KeyGroup, block []byte) (err error) {
		if len(block) == 0 { // the erasure has emptied the group
			return nil
		}
		var e stored.Entry
		for e.Entry, err = range statestore.EntriesThat(block, func(*statestore.Entry) bool { return true }) {
			if err == nil {
				err = from.reader.Classify(&e)
			}
			if err != nil {
				return err
			}
			if (e.Kind == stored.Response || runs && e.Kind == stored.Run) && p.owns(&e) {
				id := entryID{e.State, string(e.Key)}
				delete(markers, id)
				if e.Expires > p.now && isMarker(&e) {
					markers[id] = statestore.Entry{Group: group, Value: bytes.Clone(e.Value), Expires: e.Expires}
				}
			}
		}
		return nil
	}
	err := from.eachAffected(ctx, collect)
	if isDamage(err) { // a restore is the way to recover from that, so it must not fail
		p.warnOfLostMarkers(m.Number)
		err = from.eachReadableBlock(ctx, collect)
	}
	for id, e := range markers {
		p.write(e.Group, id, e.Value, e.Expires)
	}
	return err
}

// eachReadableBlock visits the blocks of the bases and deltas, oldest first. It reads each file up to
// its first damage.
func (p *pass) eachReadableBlock(ctx context.Context, visit func(functions.KeyGroup, []byte) error) error {
	for _, ref := range slices.Concat(p.Manifest.Bases, p.Manifest.Deltas) {
		err := p.eachSection(ctx, ref, isBlock, func(_ *checkpoint.Snapshot, s checkpoint.Section, block []byte) error {
			return visit(s.Group, block)
		})
		if err != nil && !isDamage(err) {
			return err
		}
	}
	return nil
}

func isDamage(err error) bool {
	return errors.Is(err, checkpoint.ErrDamaged) || errors.Is(err, checkpoint.ErrNotExist)
}

func (p *pass) warnOfLostMarkers(damaged uint64) {
	text := fmt.Sprintf("checkpoint %d was damaged, so the restore may have lost markers of erased keys, and a retried request "+
		"or workflow start can store their data again; erase those keys again after clients have stopped retrying", damaged)
	facts.Edit(p.Manifest, facts.Edited{Warning: &checkpoint.Warning{
		Warning: functions.Warning{Code: erased.WarningMarkers, Text: text}, Checkpoint: p.Manifest.Number, Time: time.UnixMilli(p.now).UTC(),
	}})
}

func isMarker(e *stored.Entry) bool {
	if e.Kind == stored.Run {
		run, err := workflow.ParseRun(e.Value)
		return err == nil && run.Erased()
	}
	var response erasedResponse
	return json.Unmarshal(e.Value, &response) == nil && response.Erased
}
