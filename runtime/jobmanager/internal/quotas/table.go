package quotas

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/smallfile"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// quotasPrefix holds the quotas of all namespaces, whole in every file: quotas/<sequence>.
	quotasPrefix = "quotas/"
	// keptQuotas is the number of older tables kept for manual recovery.
	keptQuotas = 2
	// maxQuotaBytes bounds what is read back: ten thousand namespaces.
	maxQuotaBytes = 4 << 20

	// readTries bounds the retries if a table is replaced while it is being read.
	readTries = 8

	quotaFormat = 1
	quotaWord   = "weir-quotas" // of checkpoint.SealText
)

// quotaTable is the stored form of all limits.
type quotaTable struct {
	Sequence uint64                     `json:"sequence"`
	Limits   map[string]functions.Quota `json:"limits"` // includes removed limits; see sendShares
}

func quotasName(sequence uint64) string { return fmt.Sprintf("%s%016d", quotasPrefix, sequence) }

func (t *quotaTable) encode() ([]byte, error) {
	text, err := json.Marshal(t)
	if err != nil {
		return nil, fmt.Errorf("encode quotas: %w", err)
	}
	return checkpoint.SealText(quotaWord, quotaFormat, append(text, '\n')), nil
}

func decodeQuotas(b []byte) (*quotaTable, error) {
	text, _, err := checkpoint.OpenText(quotaWord, quotaFormat, b)
	if err != nil {
		return nil, err
	}
	t := &quotaTable{}
	if err := json.Unmarshal(text, t); err != nil {
		return nil, fmt.Errorf("%w: %w", checkpoint.ErrDamaged, err)
	}
	return t, nil
}

// readQuotas returns the newest table, or an empty one, and the file names of all tables.
func readQuotas(ctx context.Context, storage checkpoint.Storage) (*quotaTable, []string, error) {
	var gone error
	for range readTries {
		names, err := storage.List(ctx, quotasPrefix)
		if err != nil {
			return nil, nil, fmt.Errorf("list quotas: %w", err)
		}
		names = slices.DeleteFunc(names, func(name string) bool { // such as one that was damaged, and renamed
			_, err := strconv.ParseUint(strings.TrimPrefix(name, quotasPrefix), 10, 64)
			return err != nil
		})
		if len(names) == 0 {
			return &quotaTable{}, nil, nil
		}
		newest := names[len(names)-1]
		body, err := smallfile.Read(ctx, storage, newest, maxQuotaBytes)
		if errors.Is(err, checkpoint.ErrNotExist) { // later ones were written since, and this one deleted
			gone = err
			continue
		}
		if err != nil {
			return nil, nil, err
		}
		table, err := decodeQuotas(body)
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w: restore it, or rename it to use the previous quotas", newest, err)
		}
		return table, names, nil
	}
	return nil, nil, fmt.Errorf("read quotas: %w", gone)
}

// writeQuota creates the next table, and repeats until the newest one has the change. A successful
// write does not prove that: other writers may have used and deleted the same name.
func writeQuota(ctx context.Context, storage checkpoint.Storage, namespace string, quota functions.Quota) (*quotaTable, error) {
	for {
		table, names, err := readQuotas(ctx, storage)
		if err != nil || table.Limits[namespace] == quota {
			return table, err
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
		if len(body) > maxQuotaBytes {
			return nil, fmt.Errorf("the quotas of %d namespaces take %d bytes; the limit is %d", len(next.Limits), len(body), maxQuotaBytes)
		}
		err = storage.Create(ctx, quotasName(next.Sequence), func(w io.Writer) error {
			_, err := w.Write(body)
			return err
		})
		if err != nil && !errors.Is(err, checkpoint.ErrExists) {
			return nil, fmt.Errorf("write quotas %d (the quota of %s may or may not be set): %w", next.Sequence, namespace, err)
		}
		for _, name := range names[:max(0, len(names)-keptQuotas)] {
			_ = storage.Delete(ctx, name) // a leftover table is ignored
		}
	}
}
