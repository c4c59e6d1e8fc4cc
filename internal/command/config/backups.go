package config

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/weir-run/weir/internal/command/hostenv"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/statestore/checkpoint/s3"
)

const (
	keyBackupStorage  = "backup-storage"
	keyBackupInterval = "backup-interval"
	keyBackupKeep     = "backup-keep"

	defaultBackupKeep = 7
)

func addBackupFlags(flags *pflag.FlagSet) {
	flags.String(keyBackupStorage, "", "a directory or s3://bucket/prefix for backups")
	flags.String(keyBackupInterval, "", "time between scheduled backups, such as 24h (default: none)")
	flags.Int(keyBackupKeep, defaultBackupKeep, "number of scheduled backups to keep")
}

func backupsOf(env hostenv.Env, value func(key string) string, keep int) (c backup.Config, err error) {
	c.Storage, c.Keep = value(keyBackupStorage), keep
	if (&Storage{Address: c.Storage}).IsDirectory() {
		c.Storage = env.Abs(strings.TrimPrefix(c.Storage, fileScheme))
	}
	if err := checkBackupLocation(c.Storage); err != nil && c.Storage != "" {
		return c, usererr.New(fmt.Sprintf("configuration: %s: %v", keyBackupStorage, err))
	}
	if text := value(keyBackupInterval); text != "" {
		if c.Interval, err = time.ParseDuration(text); err != nil || c.Interval != 0 && c.Interval < time.Second {
			return c, usererr.New(fmt.Sprintf("configuration: %s is %q; want a duration of 1s or more, such as 24h", keyBackupInterval, text))
		}
	}
	if c.Interval > 0 && c.Storage == "" {
		return c, usererr.New("configuration: "+keyBackupInterval+" is set, but "+keyBackupStorage+" is not", "set it to a directory or s3://bucket/prefix")
	}
	if keep < 1 {
		return c, usererr.New(fmt.Sprintf("configuration: %s is %d; want 1 or more", keyBackupKeep, keep))
	}
	return c, nil
}

func checkBackupLocation(location string) error {
	if strings.HasPrefix(location, "s3://") {
		_, _, err := s3.Parse(location)
		return err
	}
	if !filepath.IsAbs(location) {
		return fmt.Errorf("%q is neither s3://bucket/prefix nor the absolute path of a directory on the server", location)
	}
	return nil
}

// BackupStorage returns the settings with which to open a location for backups. The s3-* settings
// apply to it too.
func (c *Config) BackupStorage(location string) (Storage, error) {
	s := c.Checkpoints
	s.Address = strings.TrimPrefix(location, fileScheme)
	return s, checkBackupLocation(s.Address)
}

func addBackupSettings(values map[string]any, c backup.Config) {
	if c.Storage != "" {
		values[keyBackupStorage], values[keyBackupInterval], values[keyBackupKeep] = c.Storage, c.Interval.String(), c.Keep
	}
}
