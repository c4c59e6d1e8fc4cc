package main

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"syscall"

	"github.com/goccy/go-yaml"
	"github.com/spf13/cobra"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/kafkaio"
)

// serverCommand runs Weir for production: one process, jobs and state in its data directory, Kafka elsewhere.
func (s *shell) serverCommand() *cobra.Command {
	return s.serving("", &cobra.Command{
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

// serving gives a command that runs a server, or a role of a cluster, its flags and what it does.
func (s *shell) serving(role string, cmd *cobra.Command) *cobra.Command {
	var file string
	var printConfig bool
	data := "weir-data"
	if role != "" {
		data = "weir-" + role
	}
	flags := configFlags(data, "", "bootstrap brokers of the default Kafka cluster, as host:port")
	flags.AddFlagSet(accessFlags())
	flags.AddFlagSet(checkpointFlags())
	if role != "" {
		flags.AddFlagSet(memberFlags(role))
	}
	cmd.Args = arguments(0, 0)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		set, err := s.loadConfig(s.configFile(file), flags)
		if err != nil {
			return err
		}
		if role != "" {
			if set.member, err = memberOf(role, set.text); err != nil {
				return err
			}
		}
		if printConfig {
			return s.printConfig(set)
		}
		signal.Ignore(syscall.SIGPIPE) // it outlives whoever reads its log
		return s.serve(cmd.Context(), set)
	}
	cmd.Flags().AddFlagSet(flags)
	cmd.Flags().StringVar(&file, "config", "", "configuration file (environment: WEIR_CONFIG)")
	cmd.Flags().BoolVar(&printConfig, "print-config", false, "print the effective configuration and exit")
	return cmd
}

// configFile is the file of --config, or of the environment.
func (s *shell) configFile(flag string) string {
	if flag != "" {
		return flag
	}
	file, _ := s.env().Lookup("WEIR_CONFIG")
	return file
}

// printConfig prints values as they were written: what a reference stands for may be a secret.
func (s *shell) printConfig(set *settings) error {
	for _, name := range set.ignored {
		fmt.Fprintf(s.err, "warning: ignoring unknown environment variable %s\n", name)
	}
	values := set.values()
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

// ownBroker is the cluster that the configuration names. Certificates that cannot be used are found before anything runs.
func (s *shell) ownBroker(set *settings) (functions.Cluster, error) {
	if set.Kafka == "" {
		return functions.Cluster{}, nil
	}
	broker, err := s.cluster(set.Kafka, set.access)
	if err != nil {
		return broker, err
	}
	client, err := kafkaio.OpenClient(broker, s.secret, nil)
	if err != nil {
		return broker, fmt.Errorf("configuration: %w", err)
	}
	client.Close()
	return broker, nil
}

func (s *shell) serve(ctx context.Context, set *settings) (err error) {
	set.member.fleet.heritage = heritage{values: set.values(), environ: s.environ, dir: s.dir}
	if err := s.resolve(set); err != nil {
		return err
	}
	log := set.member.mark(set.logger(s.err))
	held, err := lock(set.Data)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, held.Close()) }()
	for _, name := range set.ignored {
		log.Warn("ignoring unknown environment variable", "name", name)
	}
	broker, err := s.ownBroker(set)
	if err != nil {
		return err
	}
	p, err := s.openProcess(ctx, set, log, wiring{Config: set.Config, Log: log, Broker: broker, Secrets: s.secret, JobSecrets: s.jobSecrets(set.SecretsDir), Exit: s.exit})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.close()) }()
	listens := []any{"control", p.control.Addr()}
	if p.dataPlane != nil {
		listens = append(listens, "data_plane", p.dataPlane.Addr().String())
	}
	listens = append(listens, "data", set.Data)
	if p.node.RPC != "" {
		listens = append(listens, "rpc", p.node.RPC)
	}
	log.Info("server is listening", listens...)
	if err := p.run(ctx); err != nil {
		return err
	}
	log.Info("server has drained")
	return nil
}
