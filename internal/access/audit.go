package access

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/weir-run/weir/statestore/checkpoint"
)

const auditDirectory = "access/audit"

// AuditEntry records one attempted change.
type AuditEntry struct {
	Time      time.Time `json:"time"`
	Principal string    `json:"principal"`
	Namespace string    `json:"namespace"`
	Operation string    `json:"operation"`
	Target    string    `json:"target"`
	// Status is the HTTP status of the response, or 0 if the outcome is unknown.
	Status int `json:"status,omitempty"`
}

// Audit is a durable log of changes. An entry is written before its change, and again with the
// outcome, so a crash cannot leave a change unrecorded.
type Audit struct{ Storage checkpoint.Storage }

// Begin records that a change is about to be made. If it fails, the caller must refuse the change.
// Otherwise the caller reports the outcome to finish.
func (a Audit) Begin(ctx context.Context, entry AuditEntry) (finish func(ctx context.Context, status int) error, err error) {
	entry.Time = time.Now().UTC()
	id := fmt.Sprintf("%s/%020d-%s", auditDirectory, entry.Time.UnixNano(), rand.Text())
	if err := a.write(ctx, id+".0", entry); err != nil {
		return nil, err
	}
	return func(ctx context.Context, status int) error {
		entry.Status = status
		return a.write(ctx, id+".1", entry)
	}, nil
}

func (a Audit) write(ctx context.Context, name string, entry AuditEntry) error {
	data, err := json.Marshal(entry)
	if err == nil && len(data) > maxChangeBytes {
		err = fmt.Errorf("the entry exceeds %d bytes", maxChangeBytes)
	}
	if err == nil {
		err = a.Storage.Create(ctx, name, func(w io.Writer) error {
			_, err := w.Write(data)
			return err
		})
	}
	if err != nil {
		return fmt.Errorf("write audit log: %w", err)
	}
	return nil
}

// List returns up to limit entries of the namespaces that the principal administers, newest first.
func (a Audit) List(ctx context.Context, by Principal, limit int) ([]AuditEntry, error) {
	if err := a.Storage.Refresh(ctx, auditDirectory); err != nil {
		return nil, fmt.Errorf("refresh audit log: %w", err)
	}
	names, err := a.Storage.List(ctx, auditDirectory+"/")
	if err != nil {
		return nil, fmt.Errorf("list audit log: %w", err)
	}
	// The two files of a change differ in their last byte. Keep the one with the outcome.
	slices.Reverse(names)
	names = slices.CompactFunc(names, func(a, b string) bool { return a[:len(a)-1] == b[:len(b)-1] })
	entries := []AuditEntry{}
	for _, name := range names {
		if len(entries) >= limit {
			break
		}
		var entry AuditEntry
		if err := readJSON(ctx, a.Storage, name, &entry); err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		if by.Can(Admin, entry.Namespace) {
			entries = append(entries, entry)
		}
	}
	return entries, nil
}
