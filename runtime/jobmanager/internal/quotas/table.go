package quotas

import (
	"context"
	"fmt"
	"maps"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/smallfile"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	quotaFormat = 1
	quotaWord   = "weir-quotas" // of checkpoint.SealText
)

// quotaFiles has room for ten thousand namespaces.
var quotaFiles = smallfile.Series{Prefix: "quotas/", MaxBytes: 4 << 20}

// quotaTable is the stored form of all limits.
type quotaTable struct {
	Sequence uint64                     `json:"sequence"`
	Limits   map[string]functions.Quota `json:"limits"` // includes removed limits; see sendShares
}

func (t *quotaTable) encode() ([]byte, error) {
	return smallfile.Encode(quotaWord, quotaFormat, t)
}

func decodeQuotas(b []byte) (*quotaTable, error) {
	t := &quotaTable{}
	return t, smallfile.Decode(quotaWord, quotaFormat, b, t)
}

// readQuotas returns the newest table, or an empty one, and the file names of all tables.
func readQuotas(ctx context.Context, storage checkpoint.Storage) (*quotaTable, []string, error) {
	body, names, err := quotaFiles.Newest(ctx, storage)
	if err != nil || len(names) == 0 {
		return &quotaTable{}, nil, err
	}
	table, err := decodeQuotas(body)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w: restore it, or rename it to use the previous quotas", names[len(names)-1], err)
	}
	return table, names, nil
}

// writeQuota creates the next table, and repeats until the newest one has the change.
func writeQuota(ctx context.Context, storage checkpoint.Storage, namespace string, quota functions.Quota) (*quotaTable, error) {
	for {
		table, names, err := readQuotas(ctx, storage)
		if err != nil {
			return nil, err
		}
		if table.Limits[namespace] == quota {
			return table, quotaFiles.Sync(ctx, storage)
		}
		next := &quotaTable{Sequence: table.Sequence + 1, Limits: maps.Clone(table.Limits)}
		if next.Limits == nil {
			next.Limits = map[string]functions.Quota{}
		}
		next.Limits[namespace] = quota
		body, err := next.encode()
		if err != nil {
			return nil, err
		}
		if err := quotaFiles.Append(ctx, storage, next.Sequence, body, names); err != nil {
			return nil, fmt.Errorf("the quota of %s may or may not be set: %w", namespace, err)
		}
	}
}
