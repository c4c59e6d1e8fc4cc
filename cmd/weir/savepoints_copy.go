package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weir-run/weir/internal/usererr"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// savepointsCopy opens both storages itself: a cluster knows its own alone, and may be gone by the time of a move.
func (s *shell) savepointsCopy() *cobra.Command {
	var from, to string
	cmd := &cobra.Command{
		Use:   "copy SAVEPOINT --from STORAGE --to STORAGE",
		Short: "Copy a savepoint to another checkpoint storage",
		Long: `STORAGE is a directory, s3://bucket/prefix or kafka://topic. No server is needed. The copy becomes
usable after its checksums are verified. Run the command again to finish an interrupted copy.`,
		Example: "  weir savepoints copy before-the-sale --from /mnt/weir --to kafka://weir-checkpoints --kafka broker:9092",
		Args:    arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if from == "" || to == "" {
				return usererr.Usagef("--from and --to are required; each is a directory, s3://bucket/prefix or kafka://topic")
			}
			ctx, cancel := s.bounded(cmd)
			defer cancel()
			var copied *checkpoint.Savepoint
			err := s.during("copying "+args[0], func() (err error) {
				copied, err = s.copySavepoint(ctx, cmd.Flags(), args[0], from, to)
				return err
			})
			if err != nil {
				return err
			}
			return s.show(map[string]any{"copied": copied.Name, "to": to, "bytes": copied.Bytes()}, func(t *table) {
				t.row("copied", fmt.Sprintf("%s: %s in %s, to %s", copied.Name, size(copied.Bytes()), plural(len(copied.SHA256), "file"), to))
			})
		},
	}
	broker, _ := s.env().Lookup("WEIR_KAFKA")
	cmd.Flags().StringVar(&from, "from", "", "source storage")
	cmd.Flags().StringVar(&to, "to", "", "destination storage")
	cmd.Flags().String("kafka", broker, "bootstrap brokers for kafka:// storage, as host:port (environment: WEIR_KAFKA)")
	cmd.Flags().AddFlagSet(accessFlags())
	checkpointFlags().VisitAll(func(flag *pflag.Flag) {
		if flag.Name != keyCheckpoints {
			cmd.Flags().AddFlag(flag)
		}
	})
	return cmd
}

func (s *shell) copySavepoint(ctx context.Context, flags *pflag.FlagSet, name, from, to string) (_ *checkpoint.Savepoint, err error) {
	var storages [2]checkpoint.Storage
	for i, address := range []string{from, to} {
		storage, closeStorage, unopened := s.openNamed(ctx, flags, address, i == 0)
		if unopened != nil {
			return nil, unopened
		}
		defer func() { err = errors.Join(err, closeStorage()) }()
		storages[i] = storage
	}
	copied, err := checkpoint.CopySavepoint(ctx, storages[0], storages[1], name)
	switch {
	case errors.Is(err, checkpoint.ErrExists):
		return nil, usererr.New(fmt.Sprintf("%s already has a savepoint %s", to, name), "remove it with weir savepoints delete, on a server that uses that storage")
	case errors.Is(err, checkpoint.ErrNotExist) && !errors.Is(err, checkpoint.ErrDamaged):
		return nil, usererr.New(fmt.Sprintf("%s has no complete savepoint %s", from, name), "weir savepoints list shows the savepoints of a server")
	}
	return copied, err
}

// openNamed opens a storage with the settings of flags, and of the environment where they say nothing.
func (s *shell) openNamed(ctx context.Context, flags *pflag.FlagSet, address string, readOnly bool) (checkpoint.Storage, func() error, error) {
	text := func(key string) string {
		if key == keyCheckpoints {
			return address
		}
		return s.setting(flags, key)
	}
	c := checkpointStorageOf(text, func(key string) bool { return text(key) == "true" })
	c.readOnly = readOnly
	_, inTopic := c.topic()
	if !inTopic {
		c.weak = "" // it is meant for the other one
	}
	if err := c.check(text("kafka")); err != nil {
		return nil, nil, err
	}
	if c.isDirectory() {
		return openBeside(s.env().Abs(strings.TrimPrefix(address, fileScheme)))
	}
	w := &wiring{Config: Config{checkpoints: c}, Secrets: s.secret, Log: slog.New(slog.NewTextHandler(s.err, &slog.HandlerOptions{Level: slog.LevelWarn}))}
	if inTopic {
		a, err := s.access(flags)
		if err == nil {
			w.Broker, err = s.cluster(text("kafka"), a)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	return openStorage(ctx, w)
}

// openBeside opens a directory that servers, and other programs, may use meanwhile. Nobody may use the one in a server's data directory but that,
// which writes over files that it has deleted: its lock is taken.
func openBeside(path string) (checkpoint.Storage, func() error, error) {
	release := func() error { return nil }
	data := filepath.Dir(filepath.Clean(path))
	if _, err := os.Stat(filepath.Join(data, lockName)); err == nil && filepath.Base(path) == checkpointFolder {
		held, err := keepOut(data)
		if err != nil {
			return nil, nil, usererr.New(err.Error(), "stop that server, or use an intermediate directory and copy savepoints/NAME manually")
		}
		release = held.Close
	}
	return checkpoint.DirectoryAsItIs(path), release, nil
}
