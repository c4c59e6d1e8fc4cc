package erase

import (
	"context"
	"slices"

	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// eraseReplay removes the input that a restore has yet to replay.
func (p *pass) eraseReplay(ctx context.Context) (err error) {
	replay := &p.Manifest.Replay
	replay.Files = slices.Clone(replay.Files)
	for i := 1; i < len(replay.Files) && err == nil; i++ { // the first has no entries
		replay.Files[i], err = p.copyInput(ctx, replay.Files[i])
	}
	return err
}

// purgeInput replaces the files of the input log. Without a purge, the ledger keeps restores from
// replaying their entries.
func (p *pass) purgeInput(ctx context.Context) (err error) {
	log, files := &p.Manifest.Input, p.Manifest.Input.Files
	log.Files = nil
	for _, ref := range files {
		name := "input of " + ref.Name // the file may be a delta too
		copied, known := p.purged[name]
		if !known {
			if copied, err = p.copyInput(ctx, ref); isDamage(err) {
				facts.LoseInput(p.Manifest, ref.Number+1)
				continue
			} else if err != nil {
				return err
			}
		}
		p.purged[name], log.Files = copied, append(log.Files, copied)
	}
	return nil
}

func (p *pass) copyInput(ctx context.Context, ref checkpoint.FileRef) (checkpoint.FileRef, error) {
	copied, err := p.Create(ctx, func(w *checkpoint.Writer) error {
		return inputlog.Write(w, func(add func(*inputlog.Entry) error) error {
			return inputlog.Scan(ctx, p.source, []checkpoint.FileRef{ref}, func(e *inputlog.Entry) error {
				if e.IsFor(func(function uint16, _, key []byte) bool { return p.matchID(function, key) }) {
					e.Remove()
				}
				return add(e)
			})
		})
	})
	copied.Number = ref.Number
	return copied, err
}
