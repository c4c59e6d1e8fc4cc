package config

import (
	"fmt"
	"os"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/statestore/disk"
)

const (
	keyStateMemory = "state-memory"
	keyMemoryLimit = "memory-limit"
	// minMemoryLimit leaves room for the process itself and one small job.
	minMemoryLimit = 128 << 20
	// statePart of the memory limit is the default of state-memory.
	statePart = 4
)

// MemoryLimitBytes returns the parsed memory-limit setting, or 0 if it is not set.
func (c *Config) MemoryLimitBytes() (int64, error) {
	if c.MemoryLimit == "" {
		return 0, nil
	}
	bytes, err := functions.ParseSize(c.MemoryLimit)
	if err != nil || bytes < minMemoryLimit {
		return 0, usererr.New(fmt.Sprintf("configuration: %s is %q; want a size of %dMiB or more, such as 2GiB", keyMemoryLimit, c.MemoryLimit, minMemoryLimit>>20))
	}
	return bytes, nil
}

// StateMemoryBytes returns the parsed state-memory setting, or its default for this process.
func (c *Config) StateMemoryBytes() (int64, error) {
	limit, err := c.MemoryLimitBytes()
	if err != nil {
		return 0, err
	}
	if c.StateMemory == "" {
		return min(membudget.LimitOf(os.DirFS("/"), limit)/statePart>>20<<20, disk.DefaultMemory), nil
	}
	bytes, err := functions.ParseSize(c.StateMemory)
	if err != nil || bytes < disk.MinMemory {
		return 0, usererr.New(fmt.Sprintf("configuration: %s is %q; want a size of %dKiB or more, such as 512MiB", keyStateMemory, c.StateMemory, disk.MinMemory>>10))
	}
	return bytes, nil
}
