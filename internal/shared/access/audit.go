package access

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	auditDirectory = "access/audit"
	// expiryInterval is the longest time between two deletions of old entries.
	expiryInterval = time.Hour
)

// AuditEntry records one attempted change.
type AuditEntry struct {
	ID        string    `json:"id"`
	Time      time.Time `json:"time"`
	Principal string    `json:"principal"`
	Namespace string    `json:"namespace"`
	Operation string    `json:"operation"`
	Target    string    `json:"target"`
	Detail    string    `json:"detail,omitempty"`
	// Status is the HTTP status of the response, or 0 if the outcome is unknown.
	Status int `json:"status,omitempty"`
}

// Audit is a durable log of changes. An entry is written before its change, and again with the
// outcome, so a crash cannot leave a change unrecorded.
type Audit struct{ Storage checkpoint.Storage }

// Begin records that a change is about to be made. If it fails, the caller must refuse the change.
// Otherwise the caller adds the outcome to the entry and calls Finish.
func (a Audit) Begin(ctx context.Context, entry *AuditEntry) error {
	entry.Time = time.Now().UTC()
	entry.ID = fmt.Sprintf("%020d-%.8s", entry.Time.UnixNano(), rand.Text())
	return writeJSON(ctx, a.Storage, auditDirectory+"/"+entry.ID+".0", entry)
}

// Finish records the outcome of a change.
func (a Audit) Finish(ctx context.Context, entry *AuditEntry) error {
	return writeJSON(ctx, a.Storage, auditDirectory+"/"+entry.ID+".1", entry)
}

// files returns a file for each entry before an ID, or for all entries, newest first.
func (a Audit) files(ctx context.Context, before string) ([]string, error) {
	names, err := listFresh(ctx, a.Storage, auditDirectory)
	if before != "" {
		end, _ := slices.BinarySearch(names, auditDirectory+"/"+before)
		names = names[:end]
	}
	// The two files of a change differ in their last byte. Keep the one with the outcome.
	slices.Reverse(names)
	return slices.CompactFunc(names, func(a, b string) bool { return a[:len(a)-1] == b[:len(b)-1] }), err
}

// List returns up to limit entries of the namespaces that the principal administers, newest first.
// If before is not empty, it returns only entries older than the one with that ID.
func (a Audit) List(ctx context.Context, by Principal, before string, limit int) ([]AuditEntry, error) {
	names, err := a.files(ctx, before)
	if err != nil {
		return nil, err
	}
	entries := []AuditEntry{}
	for _, name := range names {
		if len(entries) >= limit {
			break
		}
		var entry AuditEntry
		if err := readJSON(ctx, a.Storage, name, &entry); errors.Is(err, checkpoint.ErrNotExist) {
			continue // it has just expired
		} else if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		if by.Can(Admin, entry.Namespace) {
			entries = append(entries, entry)
		}
	}
	return entries, nil
}

// Expire deletes the entries that are older than retention, periodically until ctx is done. Several
// processes may run it at once.
func (a Audit) Expire(ctx context.Context, retention time.Duration, log *slog.Logger) {
	for {
		if err := a.deleteBefore(ctx, time.Now().Add(-retention)); err != nil && ctx.Err() == nil {
			log.Warn("cannot delete old audit entries; retrying later", "err", err)
		}
		if !backoff.Sleep(ctx, min(max(retention/10, time.Second), expiryInterval)) {
			return
		}
	}
}

func (a Audit) deleteBefore(ctx context.Context, cutoff time.Time) error {
	names, err := listFresh(ctx, a.Storage, auditDirectory)
	if err != nil {
		return err
	}
	end, _ := slices.BinarySearch(names, fmt.Sprintf("%s/%020d", auditDirectory, max(cutoff.UnixNano(), 0)))
	for _, name := range names[:end] {
		if err := a.Storage.Delete(ctx, name); err != nil {
			return err
		}
	}
	return nil
}
