package statequery

import (
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/statefun"
)

// RemoteValues unpacks the state of a remote function's address, sorted by name.
func RemoteValues(stored []byte) ([]StateValue, error) {
	var values statefun.Values
	err := values.Decode(stored, time.Now().UnixMilli())
	views := []StateValue{}
	for _, v := range values {
		views = append(views, StateValue{Name: string(v.Name), Type: string(v.Type), Present: true, Value: v.Readable(), Stored: v.Bytes})
	}
	slices.SortFunc(views, func(a, b StateValue) int { return strings.Compare(a.Name, b.Name) })
	return views, err
}

// readableRemote returns a remote function's values by name.
func readableRemote(stored []byte) map[string]any {
	values, err := RemoteValues(stored)
	if err != nil {
		return map[string]any{functions.RemoteState: stored}
	}
	byName := map[string]any{}
	for _, v := range values {
		byName[v.Name] = v.Value
	}
	return byName
}

// RemoteKeys is Keys for a remote function.
func (c *Snapshot) RemoteKeys(function functions.TypeName, specs []functions.StateSpec, r KeyRange) *KeyReader {
	prefix := string(functions.AppendRemoteKey(nil, function.Name, nil))
	if r.Prefix = prefix + r.Prefix; r.After != "" {
		r.After = prefix + r.After
	}
	k := c.Keys(function.AnyName(), specs, r)
	k.function, k.remotePrefix = function, prefix
	return k
}
