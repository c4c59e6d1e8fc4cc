package access

import (
	"log/slog"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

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

func TestAuditRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		ctx, storage := t.Context(), &checkpoint.MemoryStorage{}
		a := open(t, storage)
		secret, err := a.store.CreateToken(ctx, a.admin, Token{Name: "ci", Grant: Grant{Viewer, "a"}})
		wantErr(t, err, nil)
		audit := a.store.Audit()
		go audit.Expire(ctx, 3*day, slog.New(slog.DiscardHandler))
		for _, target := range []string{"old", "new"} {
			entry := &AuditEntry{Target: target}
			wantErr(t, audit.Begin(ctx, entry), nil)
			wantErr(t, audit.Finish(ctx, entry), nil)
			time.Sleep(2 * day)
		}
		if entries, err := audit.List(ctx, a.admin, "", 10); len(entries) != 1 || entries[0].Target != "new" {
			t.Errorf("got %v, %v; want only the new entry", entries, err)
		}
		login(t, open(t, storage), secret, nil)
	})
}
