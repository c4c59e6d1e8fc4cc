package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weir-run/weir/docs"
	"github.com/weir-run/weir/internal/command/usererr"
)

// pageLink is a heading of a page as errors name it.
var pageLink = regexp.MustCompile(`docs/(reference/)?[a-z-]+\.md#[a-z0-9-]+`)

func TestEveryHeadingThatTheCodeNamesCanBeReadWithTheBinaryAlone(t *testing.T) {
	named := map[string]bool{}
	root := filepath.Join("..", "..")
	for _, dir := range []string{"cmd", "deploy", "functions", "internal/command", "router", "runtime"} {
		err := filepath.WalkDir(filepath.Join(root, dir), func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			source, err := os.ReadFile(path)
			for _, link := range pageLink.FindAllString(string(source), -1) {
				named[link] = true
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	errorsPage, err := fs.ReadFile(docs.Pages, "reference/errors.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, heading := range regexp.MustCompile(`(?m)^### (\S+)$`).FindAllStringSubmatch(string(errorsPage), -1) {
		named["docs/reference/errors.md#"+heading[1]] = true
	}
	if len(named) < 50 {
		t.Fatalf("found only %d links", len(named))
	}
	s := newStage(t)
	for link := range named {
		file, heading, _ := strings.Cut(link, "#")
		if _, err := os.Stat(filepath.Join(root, file)); err != nil {
			t.Errorf("the code links to %s: %v", link, err)
		}
		code, out, stderr := s.run(t.Context(), []string{"weir", "help", link})
		first, _, _ := strings.Cut(out, "\n")
		if code != usererr.ExitOK || anchor(strings.TrimLeft(first, "#")) != heading || strings.Count(out, "\n") < 2 {
			t.Errorf("weir help %s: exit %d, %q, %s", link, code, out, stderr)
		}
	}
}

func TestMovedHelpTopicsStillResolve(t *testing.T) {
	for old, current := range movedTopics() {
		got, err := section([]string{old})
		if want, _ := section([]string{current}); err != nil || got != want {
			t.Errorf("weir help %s does not print %s: %v", old, current, err)
		}
	}
}

func TestNoPageHidesAnother(t *testing.T) {
	seen, moved := map[string]bool{}, movedTopics()
	for _, name := range append(pages(), pagesIn("internals")...) {
		if seen[name] || moved[name] != "" {
			t.Errorf("weir help cannot print %s.md: another page or an entry of moved.txt has that name", name)
		}
		seen[name] = true
	}
}

func TestHelpLeadsToTheGuide(t *testing.T) {
	s := newStage(t)
	for topic, want := range map[string]string{
		"workflows": "help workflows.md", "sql": "help sql.md", "avro": "help inputs.md",
		"postgresql": "help postgres.md", "subscriptions": "help client.md", "window": "help windows.md",
		"workflow-failed": "help errors.md workflow-failed", "README": "(tutorial.md)",
	} {
		if _, out, stderr := s.run(t.Context(), []string{"weir", "help", topic}); !strings.Contains(out+stderr, want) {
			t.Errorf("weir help %s lacks %q:\n%s%s", topic, want, out, stderr)
		}
	}
}
