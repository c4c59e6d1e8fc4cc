package repo_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/base/rules"
)

func TestTheTableOfRulesIsCurrent(t *testing.T) {
	const page = "../../../docs/reference/compatibility.md"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	table := "| Since | Rule | With an earlier value |\n|---|---|---|\n"
	sentence := func(s string) string { return strings.ToUpper(s[:1]) + s[1:] + "." }
	for _, r := range slices.Backward(rules.All) {
		table += fmt.Sprintf("| `%s` | %s | %s |\n", r.Release, sentence(r.With), sentence(r.Without))
	}
	want := regexp.MustCompile(`(?m)^\| Since \| Rule .*\n(\|.*\n)*`).ReplaceAllLiteral(text, []byte(table))
	if *rewrite {
		if err := os.WriteFile(page, want, 0o644); err != nil {
			t.Fatal(err)
		}
	} else if !strings.Contains(string(text), table+"\n") {
		t.Error("compatibility.md differs from the table in internal/base/rules: run make reference")
	}
}
