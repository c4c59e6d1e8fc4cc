package directory

import (
	"cmp"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
)

// index finds jobs by the content of their current versions. A change of one job updates only its own
// entries. Each list is sorted by name.
type index struct {
	versions   map[*master.Handle]*functions.Job  // as indexed
	owners     map[ownedFunction][]*master.Handle // several only if two leaders gave a function to two jobs
	downstream map[string][]*master.Handle        // by the names in After
}

func newIndex() index {
	return index{versions: map[*master.Handle]*functions.Job{}, owners: map[ownedFunction][]*master.Handle{}, downstream: map[string][]*master.Handle{}}
}

func (x *index) add(h *master.Handle) {
	x.versions[h] = h.Spec()
	x.update(h, insertByName)
}

func (x *index) remove(h *master.Handle) {
	x.update(h, deleteByName)
	delete(x.versions, h)
}

type listChange func([]*master.Handle, *master.Handle) []*master.Handle

func (x *index) update(h *master.Handle, change listChange) {
	updateLists(x.owners, functionsOf(x.versions[h]), h, change)
	updateLists(x.downstream, x.versions[h].After, h, change)
}

func updateLists[K comparable](lists map[K][]*master.Handle, keys []K, h *master.Handle, change listChange) {
	for _, key := range keys {
		lists[key] = change(lists[key], h)
		if len(lists[key]) == 0 {
			delete(lists, key)
		}
	}
}

func compareNames(a, b *master.Handle) int { return cmp.Compare(a.Name, b.Name) }

func insertByName(list []*master.Handle, h *master.Handle) []*master.Handle {
	if i, found := slices.BinarySearchFunc(list, h, compareNames); !found {
		return slices.Insert(list, i, h)
	}
	return list
}

func deleteByName(list []*master.Handle, h *master.Handle) []*master.Handle {
	if i, found := slices.BinarySearchFunc(list, h, compareNames); found {
		return slices.Delete(list, i, i+1)
	}
	return list
}
