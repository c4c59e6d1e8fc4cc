package repo_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/weir-run/weir/tools/internal/repo"
)

// The source has the names of errors and warnings, and their pages have the explanations. This test
// compares the names in both directions.
func TestErrorsAndWarningsMatchTheirPages(t *testing.T) {
	source := productSource(t)
	for _, page := range []struct {
		name, entry string
		raisedBy    []string // what precedes a code in the source
	}{
		{"errors.md", `(?m)^### (\S+)$`, []string{`Error\(status\.\w+, "`, `Problem\(\w*http\.Status\w+, "`}},
		{"warnings.md", "(?m)^\\| `([a-z-]+)` \\|", []string{`\.[wW]arn\("`, `Warning\{Code: "`, `\[weir:`}},
	} {
		text, err := os.ReadFile("../../../docs/reference/" + page.name)
		if err != nil {
			t.Fatal(err)
		}
		listed := submatches(page.entry, string(text))
		for code := range listed {
			if !strings.Contains(source, code+`"`) && !strings.Contains(source, code+"]") {
				t.Errorf("%s lists %s, which the source does not have", page.name, code)
			}
		}
		for _, prefix := range page.raisedBy {
			raised := submatches(prefix+`([a-z]+(?:-[a-z]+)+)["\]]`, source)
			if len(raised) == 0 {
				t.Errorf("no code in the source follows %s", prefix)
			}
			for code := range raised {
				if !listed[code] {
					t.Errorf("%s does not explain %s", page.name, code)
				}
			}
		}
	}
}

func submatches(pattern, text string) map[string]bool {
	found := map[string]bool{}
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found[match[1]] = true
	}
	return found
}

func productSource(t *testing.T) string {
	tree, err := repo.Load("../../..")
	if err != nil {
		t.Fatal(err)
	}
	code, other := regexp.MustCompile(`\.(go|ts|rs)$`), regexp.MustCompile(`^(tools|bench|examples)/|_test\.go|/test`)
	var source strings.Builder
	for _, f := range tree.Files {
		if code.MatchString(f.Path) && !other.MatchString(f.Path) {
			source.Write(f.Text)
		}
	}
	return source.String()
}
