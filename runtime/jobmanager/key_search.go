package jobmanager

import (
	"context"
	"errors"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

type (
	// KeySearch selects the keys of a function that contain a text.
	KeySearch = statequery.KeySearch
	// KeyMatches is the result of one step of a search.
	KeyMatches = statequery.KeyMatches
)

// SearchKeys searches the last checkpoint for about a second. It does not involve the tasks.
func (m Manager) SearchKeys(ctx context.Context, job string, function functions.TypeName, search KeySearch) (KeyMatches, error) {
	keys, release, err := m.readKeys(ctx, job, function, KeyRange{})
	if err != nil {
		return KeyMatches{}, err
	}
	defer release()
	matches, err := keys.Search(ctx, search)
	if errors.Is(err, statequery.ErrCursor) {
		err = status.Error(status.Malformed, "bad-cursor", "invalid cursor", "pass the cursor of the previous response, or none to start again")
	}
	return matches, err
}
