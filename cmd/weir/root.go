package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/command/adapters"
	"github.com/weir-run/weir/internal/command/usererr"
)

const (
	defaultServer = "http://127.0.0.1:8088"
	// defaultTimeout is longer than the API's own limit for a call, whose message says more than ours.
	defaultTimeout = 130 * time.Second
)

func rootCommand(s *shell) *cobra.Command {
	adapters.RegisterConnectors()
	root := parentCommand("weir", "Run stateful functions with exactly-once results", `Weir runs stateful functions: WASM modules that receive messages from Kafka, HTTP and each other,
and keep state per key. Their effects are applied exactly once.

There are four ways to go back:
  Code              weir rollback
  Some keys         weir state restore
  A job             weir restore
  The installation  weir backups restore

The manual is built in: start with weir help tutorial or weir help index.

Exit codes: 0 success, 1 failure, 2 usage error, 3 server unreachable, 4 timeout, 5 leadership lost.`,
		`  weir new counter && cd counter && weir dev
  weir invoke example/counter ann 3`,
	)
	addGroup(root, "Develop", newCommand(s), devCommand(s), runCommand(s), buildCommand(s), pushCommand(s), resourceCommand(s), deployCommand(s), invokeCommand(s), sdkCommand(s))
	addGroup(root, "Manage jobs", jobsCommand(s), workflowsCommand(s), scaleCommand(s), shadowCommand(s), rollbackCommand(s), pauseCommand(s), resumeCommand(s),
		stopCommand(s), cancelCommand(s), restartCommand(s), deleteCommand(s))
	addGroup(root, "Troubleshoot", logsCommand(s), tailCommand(s), historyCommand(s), profileCommand(s), eventsCommand(s), dlqCommand(s), messagesCommand(s), callsCommand(s), outboxCommand(s))
	addGroup(root, "State and backups", stateCommand(s), sqlCommand(s), checkpointsCommand(s), savepointsCommand(s), restoreCommand(s), restorePointsCommand(s), restoreReportCommand(s),
		backupsCommand(s), modulesCommand(s))
	addGroup(root, "Kafka", topicsCommand(s), offsetsCommand(s), produceCommand(s), consumeCommand(s))
	addGroup(root, "Servers and clusters", serverCommand(s), jobManagerCommand(s), taskManagerCommand(s),
		resourceManagerCommand(s), taskManagersCommand(s), quotaCommand(s))
	addGroup(root, "Access control", loginCommand(s), contextCommand(s), whoamiCommand(s), tokenCommand(s), policyCommand(s), auditCommand(s))
	addGroup(root, "Other", versionCommand(s), completionCommand(s), schemaCommand())
	root.AddCommand(testInputsCommand(s))
	hideAnswerFlags(root)
	linkGuides(root)
	root.SetHelpCommand(helpCommand(s))
	root.SetHelpCommandGroupID("Other")
	root.SilenceErrors, root.SilenceUsage = true, true
	root.CompletionOptions.DisableDefaultCmd = true
	server, ok := s.env().Lookup("WEIR_SERVER")
	if !ok {
		server = defaultServer
	}
	flags := root.PersistentFlags()
	flags.StringVar(&s.server, "server", server, "URL of the control API (environment: WEIR_SERVER)")
	s.login.register(flags)
	flags.StringVarP(&s.output, "output", "o", "table", "output format: table, json or yaml")
	formats := func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return completed(outputs(), nil)
	}
	if err := root.RegisterFlagCompletionFunc("output", formats); err != nil {
		panic(fmt.Sprintf("weir: completion of --output: %v", err))
	}
	flags.DurationVar(&s.timeout, "timeout", defaultTimeout, "time limit for the command")
	root.SetFlagErrorFunc(flagError)
	root.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		for i := range args {
			args[i] = strings.TrimPrefix(args[i], numberMark)
		}
		if !slices.Contains(outputs(), s.output) && (s.output != "csv" || cmd.Name() != "sql") {
			return usererr.Usagef("-o %s: want table, json or yaml", s.output)
		}
		return s.checkNamespace(cmd, args)
	}
	return root
}

func flagError(cmd *cobra.Command, err error) error {
	f := &usererr.Error{Code: usererr.ExitUsage, Message: err.Error(), Hints: []string{cmd.CommandPath() + " --help lists the flags"}}
	if strings.HasPrefix(f.Message, "unknown shorthand") {
		f.Hints = append(f.Hints, "put -- before an argument that begins with -")
	}
	if strings.HasPrefix(f.Message, "unknown flag: --s3-") && strings.HasPrefix(cmd.CommandPath(), "weir backups") {
		f.Hints = []string{"the server opens the backup, so pass the --s3-* flags to weir server or weir jobmanager"}
	}
	return f
}

// addGroup adds commands under one heading of weir --help.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, cmd := range commands {
		cmd.GroupID = title
		root.AddCommand(cmd)
	}
}

// outputs are the formats that -o takes.
func outputs() []string { return []string{"table", "json", "yaml"} }

// numberMark stands before a negative number while flags are parsed: no argument of a process holds a NUL byte.
const numberMark = "\x00"

// number is what negative numbers begin with, and no flag does.
var number = regexp.MustCompile(`^-\.?[0-9]`)

// keepNumbers has negative numbers taken as arguments, which they are, and not as flags. What follows a flag may be its
// value and stays as it is.
func keepNumbers(args []string) []string {
	kept := slices.Clone(args)
	for i := 1; i < len(args) && args[i-1] != "--"; i++ {
		if number.MatchString(args[i]) && (!strings.HasPrefix(args[i-1], "-") || number.MatchString(args[i-1])) {
			kept[i] = numberMark + args[i]
		}
	}
	return kept
}

// parentCommand is a command that only holds others.
func parentCommand(use, short, long, example string, commands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, Long: long, Example: example,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cmd.Help()
			}
			f := &usererr.Error{Code: usererr.ExitUsage, Message: fmt.Sprintf("unknown command %q for %q", args[0], cmd.CommandPath())}
			for _, name := range cmd.SuggestionsFor(args[0]) {
				f.Hints = append(f.Hints, "did you mean "+cmd.CommandPath()+" "+name+"?")
			}
			f.Hints = append(f.Hints, cmd.CommandPath()+" --help lists the commands")
			return f
		},
	}
	cmd.SuggestionsMinimumDistance = 2
	cmd.AddCommand(commands...)
	return cmd
}

// arguments checks how many arguments a command got.
func arguments(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) >= least && (most < 0 || len(args) <= most) {
			return nil
		}
		what := "too many arguments"
		if len(args) < least {
			what = "an argument is missing"
		}
		return &usererr.Error{
			Code:    usererr.ExitUsage,
			Message: cmd.CommandPath() + ": " + what,
			Hints:   []string{"usage: " + cmd.UseLine()},
		}
	}
}
