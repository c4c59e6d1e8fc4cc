package repo

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

const (
	// maxCommentColumns leaves room for trailing comments. Others are wrapped at 100 columns.
	maxCommentColumns = 120
	tabColumns        = 4
)

// narrowComments lists the packages to which maxCommentColumns applies.
var narrowComments = []string{
	"functions/wasm/...",
	"router/kafkaio/...",
	"runtime/internal/wire/...",
	"runtime/resourcemanager/...",
	"statestore/...",
}

// commentWidth reports each line that has a comment and is too wide, counting any code on it.
func commentWidth(t *Tree) []Breach {
	var found []Breach
	for _, f := range t.Files {
		if f.Go == nil || f.Go.Generated || !matchAny(narrowComments, f.Dir()) {
			continue
		}
		commented := commentLines(f.Go)
		for n, line := range f.Lines {
			width := utf8.RuneCountInString(line) + (tabColumns-1)*strings.Count(line, "\t")
			if commented[n] && width > maxCommentColumns {
				found = append(found, Breach{f.Path, n, fmt.Sprintf("the line has %d columns", width)})
			}
		}
	}
	return found
}

func commentLines(g *GoFile) map[int]bool {
	lines := map[int]bool{}
	for _, group := range g.Comments {
		for n := g.Line(group.Pos()); n <= g.Line(group.End()); n++ {
			lines[n] = true
		}
	}
	return lines
}
