package moves

import (
	"slices"
	"strings"

	"github.com/weir-run/weir/router"
)

// rename is OLD=NEW. If OLD ends with a star, it matches a prefix, and a star in NEW stands for the rest.
type rename struct{ old, new string }

// renames applies the first entry that matches a topic.
type renames []rename

func (r rename) apply(topic string) (string, bool) {
	prefix, wildcard := strings.CutSuffix(r.old, "*")
	if !wildcard {
		return r.new, topic == r.old
	}
	rest, matches := strings.CutPrefix(topic, prefix)
	return strings.Replace(r.new, "*", rest, 1), matches
}

// of returns the new name of a topic, or "" if its offsets stay behind.
func (all renames) of(topic string) string {
	for _, r := range all {
		if renamed, matches := r.apply(topic); matches {
			return renamed
		}
	}
	return topic
}

// parseRenames reads offsetplan.Move.RenameTopics. Each entry must match a topic of the positions.
func parseRenames(text string, moved []router.Position) (all renames, _ error) {
	if text == "" {
		return nil, nil
	}
	for item := range strings.SplitSeq(text, ",") {
		old, renamed, ok := strings.Cut(strings.TrimSpace(item), "=")
		r := rename{old, renamed}
		if !ok || slices.ContainsFunc(all, func(other rename) bool { return other.old == old }) {
			return nil, refuse("--rename-topics must list each topic once as OLD=NEW, such as orders=east.orders or *=east.*, not %q", item)
		}
		if !slices.ContainsFunc(moved, func(p router.Position) bool { _, matches := r.apply(p.Topic); return matches }) {
			return nil, refuse("--rename-topics: the job has no offsets to move in topic %q", old)
		}
		all = append(all, r)
	}
	return all, nil
}
