package main

import (
	"strings"

	"github.com/weir-run/weir/docs"
)

// currentTopic translates a page and heading that have moved. Stored job errors and older servers
// still link to the old ones.
func currentTopic(page, heading string) (string, string) {
	moved := movedTopics()
	for _, old := range []string{page + "#" + heading, page} {
		if current, ok := moved[old]; ok {
			page, heading, _ = strings.Cut(current, "#")
			break
		}
	}
	return page, heading
}

// movedTopics maps old topics to current ones.
func movedTopics() map[string]string {
	moved := map[string]string{}
	for line := range strings.Lines(docs.Moved) {
		old, current, _ := strings.Cut(strings.TrimSpace(line), " ")
		moved[old] = current
	}
	return moved
}
