package main

import (
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/command/usererr"
)

// checkNamespace reports a global --namespace that cmd would ignore.
func (s *shell) checkNamespace(cmd *cobra.Command, args []string) error {
	top := cmd
	for top.GroupID == "" && top.HasParent() {
		top = top.Parent()
	}
	switch name := top.Name(); {
	case s.login.namespace == "", top.GroupID == "", name == "help":
	case name == "quota", name == "policy":
		if len(args) > 0 && args[0] != s.login.namespace {
			return usererr.Usagef("%q and --namespace name different namespaces; remove --namespace", args[0])
		}
	case name == "deploy", name == "invoke", name == "audit":
	case !slices.Contains([]string{"Manage jobs", "Troubleshoot", "State and backups"}, top.GroupID):
		s.warn("--namespace has no effect on " + cmd.CommandPath())
	}
	return nil
}

// qualify returns a name that selects the same job or savepoint without --namespace.
func (s *shell) qualify(name string) string {
	if qualified.Is(name) {
		return name
	}
	return qualified.Join(name, s.login.namespace)
}

// suggestedCommand matches a command that takes a job or a savepoint, and the next word.
var suggestedCommand = regexp.MustCompile(`\b(weir (?:jobs|events|logs|scale|rollback|pause|resume|stop|cancel|restart|delete|` +
	`(?:dlq|messages|outbox|shadow|checkpoints|savepoints) [a-z]+) )([\w.@~-]+)`)

// qualifyHints adds --namespace to the names in the commands that err suggests. Without it, they
// could select a job of another namespace. args is the command line.
func (s *shell) qualifyHints(err error, args []string) error {
	all := failures(err)
	if s.login.namespace == "" || len(all) != 1 {
		return err
	}
	f := *all[0]
	edit := func(match string) string {
		parts := suggestedCommand.FindStringSubmatch(match)
		command, name := parts[1], parts[2]
		// The word may be prose, as in "weir dlq list shows why".
		subject := regexp.MustCompile(`(^|job |savepoint )` + regexp.QuoteMeta(name) + `([ :;,]|$)`)
		if !slices.Contains(args, name) && !subject.MatchString(f.Message) {
			return match
		}
		// --at and --savepoint can name a savepoint of another namespace.
		if command == "weir savepoints delete " && strings.Contains(strings.Join(args, " "), name+"@") {
			return match
		}
		return command + s.qualify(name)
	}
	f.Message, f.Hints = suggestedCommand.ReplaceAllStringFunc(f.Message, edit), slices.Clone(f.Hints)
	for i, hint := range f.Hints {
		f.Hints[i] = suggestedCommand.ReplaceAllStringFunc(hint, edit)
	}
	return &f
}
