package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// BegunSavepoints returns the names of savepoints that are in progress or were left unfinished.
func BegunSavepoints(ctx context.Context, storage Storage) (names []string, err error) {
	files, err := storage.List(ctx, savepointPrefix)
	if err != nil {
		return nil, fmt.Errorf("list savepoints: %w", err)
	}
	for _, file := range files {
		directory, begun := strings.CutSuffix(file, "/"+begunFile)
		if _, described := slices.BinarySearch(files, directory+"/"+describedFile); begun && !described {
			names = append(names, strings.TrimPrefix(directory, savepointPrefix))
		}
	}
	return names, nil
}

// ListSavepoints returns all descriptions, sorted by name. An unreadable savepoint has the state
// SavepointDamaged, with the reason in Failed.
func ListSavepoints(ctx context.Context, storage Storage) ([]*Savepoint, error) {
	names, err := storage.List(ctx, savepointPrefix)
	if err != nil {
		return nil, fmt.Errorf("list savepoints: %w", err)
	}
	found := map[string]bool{}
	for _, name := range names {
		directory, _, _ := strings.Cut(strings.TrimPrefix(name, savepointPrefix), "/")
		found[directory] = true
	}
	var list []*Savepoint
	for _, name := range slices.Sorted(maps.Keys(found)) {
		s, err := ReadSavepoint(ctx, storage, name)
		switch {
		case errors.Is(err, ErrDamaged), errors.Is(err, ErrNewer), errors.Is(err, ErrNotExist):
			s = &Savepoint{Name: name, State: SavepointDamaged, Failed: err.Error()}
		case err != nil:
			return nil, err
		}
		list = append(list, s)
	}
	return list, nil
}
