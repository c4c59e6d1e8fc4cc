package access

import (
	"maps"
	"strings"
	"testing"

	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestAuditKeepsInterruptedChanges(t *testing.T) {
	ctx, audit := t.Context(), Audit{&checkpoint.MemoryStorage{}}
	for target, namespace := range map[string]string{"done": "a", "interrupted": "a", "foreign": "b"} {
		entry := &AuditEntry{Principal: "admin", Namespace: namespace, Target: target}
		wantErr(t, audit.Begin(ctx, entry), nil)
		if target != "interrupted" {
			entry.Status = 200
			wantErr(t, audit.Finish(ctx, entry), nil)
		}
	}
	if err := audit.Begin(ctx, &AuditEntry{Target: strings.Repeat("x", maxChangeBytes)}); err == nil {
		t.Error("accepted an entry that is too large to read back")
	}
	entries, err := audit.List(ctx, Principal{Grants: []Grant{{Admin, "a"}}}, "", 10)
	wantErr(t, err, nil)
	got := map[string]int{}
	for _, e := range entries {
		got[e.Principal+" "+e.Target] = e.Status
	}
	if want := map[string]int{"admin done": 200, "admin interrupted": 0}; len(entries) != 2 || !maps.Equal(got, want) {
		t.Fatalf("got %v, want %v", entries, want)
	}
	if older, err := audit.List(ctx, Principal{Grants: []Grant{{Admin, "a"}}}, entries[0].ID, 10); len(older) != 1 || older[0].ID != entries[1].ID {
		t.Errorf("the second page is %v, %v; want %v", older, err, entries[1])
	}
}
