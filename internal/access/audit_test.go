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
		finish, err := audit.Begin(ctx, AuditEntry{Principal: "admin", Namespace: namespace, Target: target})
		wantErr(t, err, nil)
		if target != "interrupted" {
			wantErr(t, finish(ctx, 200), nil)
		}
	}
	if _, err := audit.Begin(ctx, AuditEntry{Target: strings.Repeat("x", maxChangeBytes)}); err == nil {
		t.Error("accepted an entry that is too large to read back")
	}
	entries, err := audit.List(ctx, Principal{Grants: []Grant{{Admin, "a"}}}, 10)
	wantErr(t, err, nil)
	got := map[string]int{}
	for _, e := range entries {
		got[e.Principal+" "+e.Target] = e.Status
	}
	if want := map[string]int{"admin done": 200, "admin interrupted": 0}; len(entries) != 2 || !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", entries, want)
	}
}
