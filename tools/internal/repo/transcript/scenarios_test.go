//go:build docs

package transcript_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weir-run/weir/tools/internal/repo/transcript"
)

var (
	fencedBlock    = regexp.MustCompile("(?ms)^ *```(\\w+)\n(.*?)^ *```$")
	blockReference = regexp.MustCompile(`\{\{([a-z-]+): (.+?)\}\}`)
)

type manualBlock struct {
	page, language, text string
	referenced           bool
}

// A bash block of the manual assumes a job that its page does not set up. The transcripts in testdata
// set it up and run the block. In them, {{PAGE: TEXT}} stands for a file with the only block of that
// page that contains TEXT. Every bash block needs such a reference, if only in not-run.md.
func TestBashBlocksWorkInTheirScenarios(t *testing.T) {
	root, env := testEnvironment(t)
	blocks := manualBlocks(t, root)
	scenarios, _ := filepath.Glob("testdata/*.md")
	for _, path := range scenarios {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		steps := transcript.Parse(withBlockFiles(t, string(text), blocks))
		if len(steps) > 0 {
			t.Run(filepath.Base(path), func(t *testing.T) { runDocument(t, path, steps, t.TempDir(), env) })
		}
	}
	for _, b := range blocks {
		if b.language == "bash" && !b.referenced {
			t.Errorf("no file in testdata refers to this block of %s.md:\n%s", b.page, b.text)
		}
	}
}

func manualBlocks(t *testing.T, root string) (blocks []*manualBlock) {
	guides, _ := filepath.Glob(filepath.Join(root, "docs", "*.md"))
	references, _ := filepath.Glob(filepath.Join(root, "docs", "reference", "*.md"))
	for _, path := range append(guides, references...) {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range fencedBlock.FindAllStringSubmatch(string(text), -1) {
			blocks = append(blocks, &manualBlock{page: strings.TrimSuffix(filepath.Base(path), ".md"), language: match[1], text: match[2]})
		}
	}
	return blocks
}

// withBlockFiles replaces each reference with the path of a file that has its block.
func withBlockFiles(t *testing.T, scenario string, blocks []*manualBlock) string {
	dir := t.TempDir()
	return blockReference.ReplaceAllStringFunc(scenario, func(reference string) string {
		match := blockReference.FindStringSubmatch(reference)
		var found []int
		for i, b := range blocks {
			if b.page == match[1] && strings.Contains(b.text, match[2]) {
				found = append(found, i)
			}
		}
		if len(found) != 1 {
			t.Errorf("%s matches %d blocks, want 1", reference, len(found))
			return reference
		}
		b := blocks[found[0]]
		b.referenced = true
		path := filepath.Join(dir, fmt.Sprint(b.page, found[0]))
		if err := os.WriteFile(path, []byte(b.text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	})
}
