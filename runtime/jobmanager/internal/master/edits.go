package master

import (
	"context"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// EditInOrder is AskOwner for several edits that share a commit. Those of one key are applied in their
// order. It returns the responses to the first edits: all of them, or only one if it had to wait for
// the job to run.
func (h *Handle) EditInOrder(ctx context.Context, edits []wire.Query, limit time.Duration) ([]*wire.Answer, error) {
	r := h.Tasks.Route()
	if r == nil || h.Holding() {
		a, err := h.AskOwner(ctx, &edits[0], limit)
		return []*wire.Answer{a}, err
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	answers := h.Tasks.AskAll(ctx, r, edits)
	for _, a := range answers {
		if a != nil && a.Refused != nil {
			return nil, a.Refused
		} else if a == nil || a.Problem != "" {
			return nil, editInDoubt(a)
		}
	}
	return answers, nil
}
