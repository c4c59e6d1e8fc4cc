package page_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/weir-run/weir/tools/internal/bench/page"
)

func TestFiguresReplaceOnlyTheirPlace(t *testing.T) {
	const begin, end = page.FiguresBegin, page.FiguresEnd
	path := filepath.Join(t.TempDir(), "page.md")
	for text, want := range map[string]string{
		"above\n" + begin + "old\n" + end + "below\n": "above\n" + begin + "fresh\n" + end + "below\n",

		"": "", begin: begin, end: end, end + begin: end + begin, // refused
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		refusal := page.Splice(path, "fresh\n")
		if got, err := os.ReadFile(path); err != nil || string(got) != want || (refusal != nil) != (want == text) {
			t.Errorf("page %q became %q: %v, %v", text, got, refusal, err)
		}
	}
}
