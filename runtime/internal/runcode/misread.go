package runcode

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Writer identifies a module in tags.Writer. It is stored, so it must not change.
func Writer(digest string) uint64 { return functions.Hash([]byte(digest)) | 1 }

// misreadCause starts the cause of a run that a Misread has paused.
const misreadCause = "a field may have been renamed: "

// PausedByMisread reports whether the cause of a pause is from [Misread.Cause].
func PausedByMisread(cause string) bool { return strings.HasPrefix(cause, misreadCause) }

// Misread has the fields that a workflow ignores in a value, and those that it defaults because the
// value lacks them. Each pair of the two may be one field under two names.
type Misread struct {
	Workflow           functions.TypeName
	Ignored, Defaulted []string
	Rejected           bool // the workflow's type has no default, or rejects the value for another reason
}

// Pairs returns every pair of the fields.
func (m Misread) Pairs() (pairs []checkpoint.FieldPair) {
	for _, ignored := range m.Ignored {
		for _, defaulted := range m.Defaulted {
			pairs = append(pairs, checkpoint.FieldPair{Workflow: m.Workflow, Ignored: ignored, Defaulted: defaulted})
		}
	}
	return pairs
}

// Without returns the fields that are in some pair which is not accepted.
func (m Misread) Without(accepted []checkpoint.FieldPair) Misread {
	rest := Misread{Workflow: m.Workflow, Rejected: m.Rejected}
	for _, pair := range m.Pairs() {
		if slices.Contains(accepted, pair) {
			continue
		}
		if !slices.Contains(rest.Ignored, pair.Ignored) {
			rest.Ignored = append(rest.Ignored, pair.Ignored)
		}
		if !slices.Contains(rest.Defaulted, pair.Defaulted) {
			rest.Defaulted = append(rest.Defaulted, pair.Defaulted)
		}
	}
	return rest
}

// Cause explains why a run pauses before it acts on a value. source describes the value.
func (m Misread) Cause(source string) string {
	return fmt.Sprintf("%s%s. If so, switch the run to code that reads the value with weir workflows move. If the fields are unrelated, run: %s",
		misreadCause, m.describe(source), m.command())
}

// Warning is Cause for a job whose runs do not pause.
func (m Misread) Warning(source string) string {
	return fmt.Sprintf("%s%s. With compatibility: 0.7.0 it would not act on the value. If the fields are unrelated, run: %s", misreadCause, m.describe(source), m.command())
}

func (m Misread) describe(source string) string {
	ignored, defaulted := strings.Join(m.Ignored, ", "), strings.Join(m.Defaulted, ", ")
	if m.Rejected {
		return fmt.Sprintf("other code wrote %s, which the run rejects; it has the unknown %.500s and lacks %.500s", source, ignored, defaulted)
	}
	return fmt.Sprintf("other code wrote %s, in which the run ignores %.500s and defaults the missing %.500s", source, ignored, defaulted)
}

// maxCommandBytes keeps a command whole in a cause. If it omits fields, the next pause names them.
const maxCommandBytes = 1600

func (m Misread) command() string {
	flags := func(name string, paths []string) (text string) {
		for _, path := range paths {
			flag := " --" + name + " '" + strings.ReplaceAll(path, "'", `'\''`) + "'"
			if text != "" && len(text)+len(flag) > maxCommandBytes/2 {
				break
			}
			text += flag
		}
		return text
	}
	return "weir workflows accept " + m.Workflow.String() + flags("ignored", m.Ignored) + flags("defaulted", m.Defaulted)
}
