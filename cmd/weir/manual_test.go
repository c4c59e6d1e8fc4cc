package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Many commands of the manual need a cluster or a user's own files, so no transcript runs them.
func TestCommandsAndFlagsOfTheManualExist(t *testing.T) {
	command := regexp.MustCompile("(?m)(?:^ *|`)weir ([a-z][^`\n|&;#>]*)")
	quoted := regexp.MustCompile(`"[^"]*"?|'[^']*'?`)
	flag := regexp.MustCompile(` --([a-z][a-z0-9-]*)`)
	guides, _ := filepath.Glob("../../docs/*.md")
	references, _ := filepath.Glob("../../docs/reference/*.md")
	root, checked := rootCommand(&shell{}), 0
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	for _, page := range append(guides, references...) {
		for _, match := range command.FindAllStringSubmatch(strings.ReplaceAll(string(readFile(t, page)), "\\\n", ""), -1) {
			checked++
			line := quoted.ReplaceAllString(match[1], "TEXT")
			cmd, _, err := root.Find(strings.Fields(line))
			if err != nil || cmd == root {
				t.Errorf("%s: weir %s: unknown command", page, match[1])
				continue
			}
			cmd.InitDefaultHelpFlag()
			for _, name := range flag.FindAllStringSubmatch(line, -1) {
				if cmd.Flag(name[1]) == nil {
					t.Errorf("%s: weir %s: %s has no flag --%s", page, match[1], cmd.CommandPath(), name[1])
				}
			}
		}
	}
	if checked < 300 {
		t.Errorf("found only %d commands", checked)
	}
}
