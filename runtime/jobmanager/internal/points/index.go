package points

import (
	"context"
	"errors"
	"sync"

	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Index caches the files that a job's restore points need. The zero value is ready to use.
type Index struct {
	mu      sync.Mutex
	layouts map[string]Layout // replaced, never changed
}

// Files returns the files of each point, by Point.File. See Layouts.
func (x *Index) Files(ctx context.Context, storage checkpoint.Storage, all []registry.Point) (map[string][]checkpoint.FileRef, error) {
	layouts, err := x.Layouts(ctx, storage, all)
	files := map[string][]checkpoint.FileRef{}
	for name, l := range layouts {
		files[name] = l.Files
	}
	return files, err
}

// Layouts returns the layout of each point, by Point.File. A damaged point has no files. A missing one
// is an error, because a new leader may have restored it and then let it expire.
func (x *Index) Layouts(ctx context.Context, storage checkpoint.Storage, all []registry.Point) (map[string]Layout, error) {
	x.mu.Lock()
	cached := x.layouts
	x.mu.Unlock()
	layouts := map[string]Layout{}
	for i := range all {
		l, known := cached[all[i].File]
		if !known {
			c, err := Read(ctx, storage, &all[i])
			if err == nil {
				l = layoutOf(c.Manifest)
			} else if !errors.Is(err, checkpoint.ErrDamaged) {
				return nil, err
			}
		}
		layouts[all[i].File] = l
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.layouts = layouts
	return layouts, nil
}
