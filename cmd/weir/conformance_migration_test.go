package main

import (
	"path/filepath"
	"testing"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
)

func (a *app) conformMigration(t *testing.T) {
	a.want(t, "0 0", "invoke", "test/bill", "ann", "12")
	a.weir(t, "invoke", "test/bill", "bob", "5")
	a.weir(t, "invoke", "test/bill", "eve", "many")
	arrived := func() (bool, error) { return a.weir(t, "invoke", "test/bill", "ann", "get") == "12 3", nil }
	if err := apiclient.Poll(t.Context(), patience, apiclient.PollInterval, arrived); err != nil {
		t.Fatalf("ann did not get its converted value and 3 broadcast entries: %v", err)
	}
	a.want(t, "value\nmany", "sql", "app", `SELECT value FROM "weir/broadcast.rules" WHERE map_key = 'eve'`)
	wantParts(t, a.fails(t, "invoke", "test/bill", "eve", "get"), "migration of state")
	wantParts(t, a.fails(t, "state", "migrate", "app", "test/bill"), "1 key")
	wantParts(t, a.weir(t, "state", "export", "test/bill"),
		`"ann","states":{"total":12}`, `"bob","states":{"total":5}`, `"eve","states":{"total:string":"many"}`)

	for _, key := range []string{"ann", "bob"} { // each gets both forms
		a.weir(t, "invoke", "test/bill", key, "7")
	}
	a.want(t, "12 3", "invoke", "test/bill", "ann", "get")
	a.weir(t, "state", "set", "test/bill", "bob", "total", "8")
	wantParts(t, a.weir(t, "state", "export", "test/bill"), `"ann","states":{"total":12,"total:string":"7"}`, `"bob","states":{"total":8}`)

	a.weir(t, "invoke", "test/bill", "ann", "clear")
	cleared := func() (bool, error) { return a.weir(t, "invoke", "test/bill", "bob", "get") == "8 0", nil }
	if err := apiclient.Poll(t.Context(), patience, apiclient.PollInterval, cleared); err != nil {
		t.Errorf("the broadcast state was not cleared: %v", err)
	}
}

// conformStateCheck deploys over the value that conformMigration could not convert.
func (a *app) conformStateCheck(t *testing.T, language string) {
	const customSection = "\x00\x02\x01x" // makes it another module
	next := t.TempDir()
	write(t, next, "app.wasm", string(readFile(t, filepath.Join(a.dir, "app.wasm")))+customSection)
	write(t, next, "module.yaml", string(readFile(t, filepath.Join(a.dir, "module.yaml"))))
	a.weir(t, "state", "set", "test/profile", "odd", "profile", `{"name":5}`)
	_, warnings := a.run(t, usererr.ExitOK, []string{"deploy", next, "--dry-run"})
	wantParts(t, warnings, "eve", `migration of state "total`, `both "total:string" and "total" have a value`, `key "ann"`)
	if language == "rust" { // the TypeScript guest has no schema
		wantParts(t, warnings, "odd", `state "profile"`)
	}
}
