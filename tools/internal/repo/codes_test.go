package repo_test

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weir-run/weir/tools/internal/repo/codetable"
)

var rewrite = flag.Bool("rewrite", false, "write the pages of errors and warnings")

func TestCodePagesAreCurrent(t *testing.T) {
	for source, render := range map[string]func(codetable.Table) string{
		codetable.Errors: codetable.Table.ErrorsPage, codetable.Warnings: codetable.Table.WarningsPage,
	} {
		path := filepath.Join("..", "..", "..", source)
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		table, err := codetable.Parse(text)
		if err != nil {
			t.Fatalf("%s: %v", source, err)
		}
		page, want := strings.TrimSuffix(path, ".yaml")+".md", render(table)
		if *rewrite {
			if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := os.ReadFile(page); err != nil || string(got) != want {
			t.Errorf("%s differs from its table: edit %s, and run this test with -rewrite, or make reference", filepath.Base(page), source)
		}
	}
}

func TestABadTableOfCodesIsRefused(t *testing.T) {
	for entries, want := range map[string]string{
		"{code: a, advice: x}, {code: a, advice: y}": "a is declared twice",
		"{code: a}":                   "a has no advice",
		"{code: Bad_Name, advice: x}": "lowercase words",
		"{code: a, advice: x, causes: [{titles: [t]}]}": "lacks titles or advice",
		"{code: a, advice: x, statuses: [404]}":         "unknown field",
	} {
		if _, err := codetable.Parse([]byte("- codes: [" + entries + "]")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", entries, err, want)
		}
	}
}
