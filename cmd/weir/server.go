package main

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"syscall"

	"github.com/goccy/go-yaml"
	"github.com/spf13/cobra"

	"github.com/weir-run/weir/cmd/weir/internal/server"
	"github.com/weir-run/weir/internal/command/config"
)

// serverCommand runs Weir for production: one process, jobs and state in its data directory, Kafka elsewhere.
func serverCommand(s *shell) *cobra.Command {
	return withServer(s, "", &cobra.Command{
		Use:   "server",
		Short: "Run all roles in one process",
		Long: `Runs a single-process server for production. Checkpoints are stored in the data directory unless
--checkpoint-storage is set. On SIGTERM, the server finishes open requests, takes a final checkpoint
of each job and exits with code 0.

Settings come from flags, WEIR_* environment variables and --config, in that order of precedence.
See weir help configuration.`,
		Example: `  weir server --data /var/lib/weir --kafka broker:9092
  weir server --config weir.yaml --print-config`,
	})
}

// withServer adds the flags and the action of a server process to cmd. role is empty for weir
// server.
func withServer(s *shell, role string, cmd *cobra.Command) *cobra.Command {
	var file string
	var printOnly bool
	flags := config.Flags(role)
	cmd.Args = arguments(0, 0)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		set, err := config.Load(s.env(), role, file, flags)
		if err != nil {
			return err
		}
		if printOnly {
			return printConfig(s, set)
		}
		signal.Ignore(syscall.SIGPIPE) // it outlives whoever reads its log
		p, err := s.openServer(cmd.Context(), set, false)
		if err != nil {
			return err
		}
		return errors.Join(p.Run(cmd.Context()), p.Close())
	}
	cmd.Flags().AddFlagSet(flags)
	cmd.Flags().StringVar(&file, "config", "", "configuration file (environment: WEIR_CONFIG)")
	cmd.Flags().BoolVar(&printOnly, "print-config", false, "print the effective configuration and exit")
	return cmd
}

// printConfig prints values as they were written: what a reference stands for may be a secret.
func printConfig(s *shell, set *config.Config) error {
	for _, name := range set.Ignored {
		fmt.Fprintf(s.err, "warning: ignoring unknown environment variable %s\n", name)
	}
	values := set.Values()
	if s.output != "table" {
		return s.show(values, nil)
	}
	text, err := yaml.Marshal(values)
	if err != nil {
		return fmt.Errorf("encode configuration: %w", err)
	}
	if _, err := s.out.Write(text); err != nil {
		return fmt.Errorf("write output: %w", err)
	}
	return nil
}

func (s *shell) openServer(ctx context.Context, c *config.Config, dev bool) (*server.Server, error) {
	return server.Open(ctx, c, server.Options{Env: s.env(), Release: thisRelease(), LogOutput: s.err, Dev: dev, Exit: s.exit, Assemble: s.assemble})
}
