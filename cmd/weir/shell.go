package main

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/weir-run/weir/cmd/weir/internal/server"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/hostenv"
	"github.com/weir-run/weir/internal/command/usererr"
)

// shell holds the streams, environment and global flags of one command.
type shell struct {
	in            io.Reader
	out, err      io.Writer
	environ       []string // KEY=value
	dir           string   // working directory
	terminal      bool     // err is a terminal
	assemble      func(context.Context, server.Resources) (*server.Node, error)
	exit          func(code int) // ends the process at once
	progressDelay time.Duration  // how long work may take before the user is told what it is; 0 is for ever

	server  string // --server
	output  string // --output
	timeout time.Duration
	login   loginFlags
}

// run executes one command line and returns the exit code.
func (s *shell) run(ctx context.Context, args []string) int {
	root := rootCommand(s)
	root.SetArgs(keepNumbers(args))
	root.SetIn(s.in)
	root.SetOut(s.out)
	root.SetErr(s.err)
	if err := root.ExecuteContext(ctx); err != nil {
		s.showRefusedPlan(err)
		return report(s.err, s.colour(), s.qualifyHints(err, args))
	}
	return usererr.ExitOK
}

// withAPI adapts a function that needs the API client and the --timeout limit to cobra's RunE.
func (s *shell) withAPI(do func(ctx context.Context, api *apiclient.Client, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		ctx, cancel := s.withTimeout(cmd)
		defer cancel()
		api, err := s.api()
		if err != nil {
			return err
		}
		return do(ctx, api, args)
	}
}

// warnOnce returns a function that prints each distinct warning once.
func (s *shell) warnOnce() func(...string) {
	var printed sync.Map
	return func(warnings ...string) {
		for _, w := range warnings {
			if _, again := printed.LoadOrStore(w, true); !again {
				s.warn(w)
			}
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

// withTimeout returns the command's context, limited by --timeout.
func (s *shell) withTimeout(cmd *cobra.Command) (context.Context, context.CancelFunc) {
	return context.WithTimeout(cmd.Context(), s.timeout)
}

// withProgress runs work, and describes it on standard error if it outlasts progressDelay.
func (s *shell) withProgress(what string, work func() error) error {
	if s.progressDelay == 0 {
		return work()
	}
	done, told := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(told)
		timer := time.NewTimer(s.progressDelay)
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
