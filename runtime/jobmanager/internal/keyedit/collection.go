package keyedit

import (
	"bytes"
	"context"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/recordtext"
	"github.com/weir-run/weir/runtime/internal/mapindex"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/statestore"
)

// maxCollectionBytes bounds the keys of one collection's entries, each of which repeats its owner.
const maxCollectionBytes = 256 << 20

// addCollection stages the items of a map or a list, and its root and index.
func (im *importer) addCollection(ctx context.Context, st *state, f recordtext.Field, value []byte) error {
	items, _ := statequery.Items(value)
	if len(items) == 0 {
		return nil
	}
	if len(items)*len(im.owner) > maxCollectionBytes {
		return f.Errorf("state %q has too many entries for a key of %d bytes", st.Name, len(im.owner))
	}
	list := strings.HasPrefix(st.Type, functions.List)
	root := statestore.Entry{State: st.id, Key: im.owner, Present: true, Expires: st.expiry(im.now)}
	entry := root
	entry.State, entry.Key = stored.Item.ID+st.id, nil
	for i, item := range items {
		switch {
		case list:
			number := functions.MapNumber(int64(i))
			item.Key = number[:]
		case len(item.Key) > functions.MaxMapKey:
			return f.Errorf("state %q: the map key %.40q has %d bytes; the limit is %d", st.Name, item.Key, len(item.Key), functions.MaxMapKey)
		case i > 0 && bytes.Equal(item.Key, items[i-1].Key):
			return f.Errorf("state %q has the map key %q twice", st.Name, statequery.MapKeyText(st.Type, item.Key))
		default:
			root.Value = functions.AppendPart(root.Value, item.Key)
		}
		entry.Key, entry.Value = functions.AppendMapEntry(entry.Key[:0], im.owner, item.Key), item.Value
		if err := im.put(ctx, f, &entry); err != nil {
			return err
		}
	}
	if list {
		root.Value = functions.AppendSpan(nil, 0, int64(len(items)))
	}
	if len(root.Value) <= mapindex.FlatBytes {
		return im.put(ctx, f, &root)
	}
	im.paged = true
	for _, page := range mapindex.Build(&root, im.now) {
		if err := im.put(ctx, f, &page); err != nil {
			return err
		}
	}
	return nil
}
