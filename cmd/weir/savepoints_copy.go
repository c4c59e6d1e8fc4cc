package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weir-run/weir/cmd/weir/internal/server"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// savepointsCopyCommand opens both storages itself: a cluster knows its own alone, and may be gone by the time of a move.
func savepointsCopyCommand(s *shell) *cobra.Command {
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
			ctx, cancel := s.withTimeout(cmd)
			defer cancel()
			var copied *checkpoint.Savepoint
			err := s.withProgress("copying "+args[0], func() (err error) {
				copied, err = copySavepoint(ctx, s, cmd.Flags(), args[0], from, to)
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
	cmd.Flags().AddFlagSet(config.KafkaFlags())
	cmd.Flags().AddFlagSet(config.StorageFlags())
	return cmd
}

func copySavepoint(ctx context.Context, s *shell, flags *pflag.FlagSet, name, from, to string) (_ *checkpoint.Savepoint, err error) {
	var storages [2]checkpoint.Storage
	for i, address := range []string{from, to} {
		c, invalid := config.ForStorage(s.env(), flags, address)
		if invalid != nil {
			return nil, invalid
		}
		c.Checkpoints.ReadOnly = i == 0
		storage, closeStorage, unopened := server.OpenStorage(ctx, s.env(), c, c.Logger(s.err))
		if unopened != nil {
			return nil, unopened
		}
		defer func() { err = errors.Join(err, closeStorage()) }()
		storages[i] = storage
	}
	if name, err = storedSavepoint(ctx, storages[0], name, s.login.namespace); err != nil {
		return nil, err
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

// storedSavepoint returns the ID of the complete savepoint with a plain or qualified name. If there
// is none, it returns the name.
func storedSavepoint(ctx context.Context, storage checkpoint.Storage, ref, scope string) (string, error) {
	name, namespace := qualified.Split(ref)
	namespace = cmp.Or(namespace, scope)
	all, err := checkpoint.ListSavepoints(ctx, storage)
	id := qualified.Join(name, namespace)
	var choices []string
	for _, s := range all {
		plain, owner := qualified.Split(s.Name)
		if s.Name == name && namespace == "" && !s.Namespaced { // as in the API, it keeps its plain name
			return s.Name, nil
		}
		if plain != name || s.State != checkpoint.SavepointComplete {
			continue
		}
		if owner != "" && owner == namespace {
			return s.Name, nil
		}
		if owner = cmp.Or(owner, s.Spec().Namespace); namespace == "" || owner == namespace {
			id, choices = s.Name, append(choices, qualified.Join(name, owner))
		}
	}
	if len(choices) > 1 {
		return "", usererr.New(fmt.Sprintf("%d savepoints are named %s", len(choices), name), "use one of "+strings.Join(choices, ", "))
	}
	return id, err
}
