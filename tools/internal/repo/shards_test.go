package repo_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func fileOfRepository(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../..", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestShardsAreShortAndCoverCI(t *testing.T) {
	table, makefile := fileOfRepository(t, ".ci/shards.txt"), fileOfRepository(t, "Makefile")
	var names []string
	for _, row := range regexp.MustCompile(`(?m)^[^#\n].*`).FindAllString(table, -1) {
		columns := strings.Fields(row)
		if len(columns) < 5 || slices.Contains(names, columns[0]) {
			t.Fatalf("want a new name and 4 more columns: %s", row)
		}
		names = append(names, columns[0])
		if minutes, _ := strconv.Atoi(columns[1]); minutes < 1 || minutes > 30 && columns[0] != "soak-long" {
			t.Errorf("shard %s has a limit of %s minutes; divide it", columns[0], columns[1])
		}
		for path := range strings.SplitSeq(columns[3], ",") {
			if _, err := os.Stat(filepath.Join("../../..", path)); err != nil && !slices.Contains([]string{"-", "pages", "tests"}, path) {
				t.Errorf("shard %s: %v", columns[0], err)
			}
		}
	}
	for _, part := range regexp.MustCompile(`(?m)(make \S+ .*(?:PART=|-part ))\d+/(\d+)`).FindAllStringSubmatch(table, -1) {
		parts, _ := strconv.Atoi(part[2])
		for i := range parts {
			if want := part[1] + strconv.Itoa(i+1) + "/" + part[2]; !strings.Contains(table, want) {
				t.Errorf("no shard runs %s", want)
			}
		}
	}
	target := regexp.MustCompile(`(?m)^[^#\n"]*\bmake (?:-k )?([a-z][a-z0-9-]*)`)
	covered := []string{"build", "test-guarantees"} // parts of other targets
	for _, match := range target.FindAllStringSubmatch(table, -1) {
		covered = append(covered, match[1])
		if !strings.Contains(makefile, "\n"+match[1]+":") {
			t.Errorf("the Makefile has no target %s", match[1])
		}
	}
	for _, match := range target.FindAllStringSubmatch(fileOfRepository(t, ".ci/run"), -1) {
		if !slices.Contains(covered, match[1]) {
			t.Errorf(".ci/run has make %s, but .ci/shards.txt does not", match[1])
		}
	}
}
