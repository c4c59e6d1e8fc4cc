package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weir-run/weir/internal/hostenv"
	"github.com/weir-run/weir/internal/server/datadir"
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
	cmd.Flags().AddFlagSet(checkpointFlags())
	return cmd
}

func (s *shell) copySavepoint(ctx context.Context, flags *pflag.FlagSet, name, from, to string) (_ *checkpoint.Savepoint, err error) {
	var storages [2]checkpoint.Storage
	for i, address := range []string{from, to} {
		c, invalid := ForStorage(s.env(), flags, address)
		if invalid != nil {
			return nil, invalid
		}
		c.checkpoints.readOnly = i == 0
		storage, closeStorage, unopened := OpenStorage(ctx, s.env(), c, c.logger(s.err))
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

// ForStorage returns the settings that a command needs to open the storage at address. flags must
// include --kafka, KafkaFlags and StorageFlags.
func ForStorage(env hostenv.Env, flags *pflag.FlagSet, address string) (c *Config, err error) {
	text := func(key string) string {
		if key == keyCheckpoints {
			return address
		}
		return flagOrVariable(env, flags, key)
	}
	c = &Config{LogLevel: "warn", checkpoints: checkpointStorageOf(text, func(key string) bool { return text(key) == "true" })}
	if c.checkpoints.isDirectory() {
		c.checkpoints.address = env.Abs(strings.TrimPrefix(address, fileScheme))
	}
	if _, isTopic := c.checkpoints.topic(); isTopic {
		c.Kafka = text("kafka")
		c.access, err = accessOf(text)
	} else {
		c.checkpoints.weak = "" // the flag is meant for the other storage of a copy
	}
	return c, cmp.Or(c.checkpoints.check(c.Kafka), err)
}

// OpenStorage opens checkpoint storage without starting a server. Call release after use.
func OpenStorage(ctx context.Context, env hostenv.Env, c *Config, log *slog.Logger) (storage checkpoint.Storage, release func() error, err error) {
	if c.checkpoints.isDirectory() {
		return openBeside(c.checkpoints.address)
	}
	broker, err := defaultKafka(env, c)
	if err != nil {
		return nil, nil, err
	}
	return openStorage(ctx, &wiring{Config: *c, Broker: broker, Secrets: env.Expand, Log: log})
}

// openBeside opens a directory that servers, and other programs, may use meanwhile. Nobody may use the one in a server's data directory but that,
// which writes over files that it has deleted: its lock is taken.
func openBeside(path string) (checkpoint.Storage, func() error, error) {
	release := func() error { return nil }
	data := filepath.Dir(filepath.Clean(path))
	if _, err := os.Stat(filepath.Join(data, datadir.LockFile)); err == nil && filepath.Base(path) == datadir.Checkpoints {
		held, err := datadir.LockShared(data)
		if err != nil {
			return nil, nil, usererr.New(err.Error(), "stop that server, or use an intermediate directory and copy savepoints/NAME manually")
		}
		release = held.Close
	}
	return checkpoint.DirectoryAsItIs(path), release, nil
}
