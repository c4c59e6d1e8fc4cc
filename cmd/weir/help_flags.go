package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

const (
	replayAnswers = "accept-gap accept-repeats accept-stale-rows erased-records failed-requests ignore-versions new-snapshot order repeated-output skipped-before"
	resumeAnswers = "accept-repeats new-snapshot start-from"
)

// answerFlags lists, by command, the flags that answer a plan or a refusal, which names them. A user
// does not choose them in advance, so only the CLI reference has them.
var answerFlags = map[string]string{
	"rollback":       replayAnswers + " accept-loss allow-incompatible-workflows allow-non-restored-state",
	"restore":        replayAnswers + " dry-run", // its default
	"state restore":  "allow-unreadable",
	"backups resume": resumeAnswers,
	"resume":         resumeAnswers,
	"calls decide":   "skip-missing",
}

// hideAnswerFlags removes the answerFlags from the help of their commands. They keep working.
func hideAnswerFlags(root *cobra.Command) {
	for path, names := range answerFlags {
		cmd, _, _ := root.Find(strings.Fields(path)) // a wrong command lacks the flags
		for name := range strings.FieldsSeq(names) {
			if err := cmd.Flags().MarkHidden(name); err != nil {
				panic(fmt.Sprintf("weir %s: %v", path, err))
			}
		}
		cmd.Long += "\n\nIf a further flag is needed, the plan or the error names it. weir help cli lists all flags."
	}
}
