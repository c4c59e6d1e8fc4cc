package main

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/internal/apiclient"
	"github.com/weir-run/weir/internal/hostenv"
	"github.com/weir-run/weir/internal/server"
	"github.com/weir-run/weir/internal/usererr"
)

// shell is the world in which a command runs: commands read and write nothing else of the process. One command runs in
// it at a time.
type shell struct {
	in       io.Reader
	out, err io.Writer
	environ  []string // KEY=value
	dir      string   // working directory
	terminal bool     // err is a terminal
	assemble func(context.Context, server.Resources) (*server.Node, error)
	exit     func(code int) // ends the process at once
	silence  time.Duration  // how long work may take before the user is told what it is; 0 is for ever

	server  string // --server
	output  string // --output
	timeout time.Duration
}

const (
	defaultServer = "http://127.0.0.1:8088"
	// defaultTimeout is longer than the API's own limit for a call, whose message says more than ours.
	defaultTimeout = 130 * time.Second
)

// run executes one command line and returns the exit code.
func (s *shell) run(ctx context.Context, args []string) int {
	root := s.root()
	root.SetArgs(keepNumbers(args))
	root.SetIn(s.in)
	root.SetOut(s.out)
	root.SetErr(s.err)
	if err := root.ExecuteContext(ctx); err != nil {
		return report(s.err, s.colour(), err)
	}
	return usererr.ExitOK
}

func (s *shell) root() *cobra.Command {
	root := s.group("weir", "Run stateful functions with exactly-once results", `Weir runs stateful functions: WASM modules that receive messages from Kafka, HTTP and each other,
and keep state per key. Their effects are applied exactly once.

The manual is built in: start with weir help tutorial or weir help index.

Exit codes: 0 success, 1 failure, 2 usage error, 3 server unreachable, 4 timeout, 5 leadership lost.`,
		`  weir new counter && cd counter && weir dev
  weir invoke example/counter ann 3`,
	)
	addGroup(root, "Develop", s.newCommand(), s.dev(), s.build(), s.deploy(), s.invoke())
	addGroup(root, "Manage jobs", s.jobs(), s.scale(), s.rollback(), s.pause(), s.resume(), s.stop(), s.cancel(), s.restart(), s.delete())
	addGroup(root, "Troubleshoot", s.logs(), s.events(), s.dlq(), s.outbox())
	addGroup(root, "State and backups", s.state(), s.checkpoints(), s.savepoints())
	addGroup(root, "Kafka", s.topics(), s.produce(), s.consume())
	addGroup(root, "Servers and clusters", s.serverCommand(), s.jobManagerCommand(), s.taskManagerCommand(), s.resourceManagerCommand(),
		s.taskManagers(), s.quota())
	addGroup(root, "Other", s.version(), s.completion())
	root.SetHelpCommand(s.help())
	root.SetHelpCommandGroupID("Other")
	root.SilenceErrors, root.SilenceUsage = true, true
	root.CompletionOptions.DisableDefaultCmd = true
	server, ok := s.env().Lookup("WEIR_SERVER")
	if !ok {
		server = defaultServer
	}
	flags := root.PersistentFlags()
	flags.StringVar(&s.server, "server", server, "URL of the control API (environment: WEIR_SERVER)")
	flags.StringVarP(&s.output, "output", "o", "table", "output format: table, json or yaml")
	formats := func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return completed(outputs(), nil)
	}
	if err := root.RegisterFlagCompletionFunc("output", formats); err != nil {
		panic(fmt.Sprintf("weir: completion of --output: %v", err))
	}
	flags.DurationVar(&s.timeout, "timeout", defaultTimeout, "time limit for the command")
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		f := &usererr.Error{Code: usererr.ExitUsage, Message: err.Error(), Hints: []string{cmd.CommandPath() + " --help lists the flags"}}
		if strings.HasPrefix(f.Message, "unknown shorthand") {
			f.Hints = append(f.Hints, "put -- before an argument that begins with -")
		}
		return f
	})
	root.PersistentPreRunE = func(_ *cobra.Command, args []string) error {
		for i := range args {
			args[i] = strings.TrimPrefix(args[i], numberMark)
		}
		if !slices.Contains(outputs(), s.output) {
			return usererr.Usagef("-o %s: want table, json or yaml", s.output)
		}
		return nil
	}
	return root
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

// group is a command that only holds others.
func (s *shell) group(use, short, long, example string, commands ...*cobra.Command) *cobra.Command {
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

// asking is a command that asks the server, within the time that it has.
func (s *shell) asking(do func(ctx context.Context, api *apiclient.Client, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		ctx, cancel := s.bounded(cmd)
		defer cancel()
		api, err := s.api()
		if err != nil {
			return err
		}
		return do(ctx, api, args)
	}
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

// env returns the working directory and environment variables of the command.
func (s *shell) env() hostenv.Env { return hostenv.Env{Dir: s.dir, Vars: s.environ} }

// colour says whether standard error may be coloured (https://no-color.org).
func (s *shell) colour() bool {
	off, _ := s.env().Lookup("NO_COLOR")
	return s.terminal && off == ""
}

// bounded gives a command its time limit.
func (s *shell) bounded(cmd *cobra.Command) (context.Context, context.CancelFunc) {
	return context.WithTimeout(cmd.Context(), s.timeout)
}

// during runs work and names it on standard error when it takes longer than silence.
func (s *shell) during(what string, work func() error) error {
	if s.silence == 0 {
		return work()
	}
	done, told := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(told)
		timer := time.NewTimer(s.silence)
		defer timer.Stop()
		select {
		case <-done:
		case <-timer.C:
			fmt.Fprintf(s.err, "%s …\n", what)
		}
	}()
	err := work()
	close(done)
	<-told
	return err
}

// api is the client for --server.
func (s *shell) api() (*apiclient.Client, error) {
	u, err := url.Parse(s.server)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, usererr.Usagef("--server %s: want http://host:port", s.server)
	}
	return apiclient.New(s.server), nil
}
