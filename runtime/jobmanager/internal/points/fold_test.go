package points

import (
	"fmt"
	"slices"
	"testing"

	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Each point has rewritten all state, and still needs the files of the points before it. After the
// oldest is deleted, the others hold its file, so only their folds free its room.
func TestPointsThatShareFilesAreFoldedIfRoomIsShort(t *testing.T) {
	const live = 4 << 20
	var all []registry.Point
	var files []checkpoint.FileRef
	layouts, replaced := map[string]Layout{}, map[string]bool{}
	for i := range 4 {
		name := fmt.Sprint("delta", i)
		files, replaced[name] = append(files, checkpoint.FileRef{Name: name, Length: live}), true
		all = append(all, registry.Point{File: fmt.Sprint("point", i)})
		layouts[all[i].File] = Layout{Files: slices.Clone(files), replaced: replaced, live: live}
	}
	for _, test := range []struct {
		deleted int
		short   bool
		want    int
	}{{0, true, 0}, {1, false, 0}, {1, true, 3}} {
		if got := Wasteful(all[test.deleted:], layouts, &checkpoint.Manifest{}, test.short); len(got) != test.want {
			t.Errorf("%+v: %d points are folded", test, len(got))
		}
	}
}
