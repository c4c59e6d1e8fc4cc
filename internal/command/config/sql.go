package config

import (
	"fmt"
	"time"

	"github.com/spf13/pflag"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/sqlquery"
)

const (
	keySQLTimeout     = "sql-timeout"
	keySQLMemory      = "sql-memory"
	keySQLDisk        = "sql-disk"
	keySQLConcurrency = "sql-concurrency"
)

func addSQLFlags(flags *pflag.FlagSet) {
	flags.String(keySQLTimeout, sqlquery.DefaultTimeout.String(), "time limit of an SQL query")
	flags.String(keySQLMemory, functions.FormatSize(sqlquery.DefaultMemory), "memory limit of the engine for one SQL query")
	flags.String(keySQLDisk, functions.FormatSize(sqlquery.DefaultDisk), "limit on the temporary files of one SQL query, in the data directory")
	flags.Int(keySQLConcurrency, sqlquery.DefaultConcurrency, "number of SQL queries that run at once")
}

func sqlLimitsOf(value func(key string) string, concurrency int) (l sqlquery.Limits, err error) {
	invalid := func(key, want string) error {
		return usererr.New(fmt.Sprintf("configuration: %s is %q; want %s", key, value(key), want))
	}
	if l.Timeout, err = time.ParseDuration(value(keySQLTimeout)); err != nil || l.Timeout <= 0 {
		return l, invalid(keySQLTimeout, "a positive duration, such as 5m")
	}
	if l.Memory, err = functions.ParseSize(value(keySQLMemory)); err != nil || l.Memory < sqlquery.MinMemory {
		return l, invalid(keySQLMemory, "a size of "+functions.FormatSize(sqlquery.MinMemory)+" or more")
	}
	if l.Disk, err = functions.ParseSize(value(keySQLDisk)); err != nil || l.Disk < 1<<20 {
		return l, invalid(keySQLDisk, "a size of 1MiB or more")
	}
	if l.Concurrency = concurrency; concurrency < 1 {
		return l, invalid(keySQLConcurrency, "1 or more")
	}
	return l, nil
}

// addSQLSettings adds the limits that differ from their defaults.
func addSQLSettings(values map[string]any, l sqlquery.Limits) {
	if l.Timeout == 0 { // the role runs no queries
		return
	}
	if l.Timeout != sqlquery.DefaultTimeout {
		values[keySQLTimeout] = l.Timeout.String()
	}
	if l.Memory != sqlquery.DefaultMemory {
		values[keySQLMemory] = functions.FormatSize(l.Memory)
	}
	if l.Disk != sqlquery.DefaultDisk {
		values[keySQLDisk] = functions.FormatSize(l.Disk)
	}
	if l.Concurrency != sqlquery.DefaultConcurrency {
		values[keySQLConcurrency] = l.Concurrency
	}
}

// SQLLimits returns the limits of SQL queries.
func (c *Config) SQLLimits() *sqlquery.Limits {
	l := c.sql
	l.Dir = c.Data
	return &l
}
