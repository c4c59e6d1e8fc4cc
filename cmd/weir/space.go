package main

import (
	"fmt"
	"path/filepath"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/server/datadir"
	"github.com/weir-run/weir/internal/usererr"
	"github.com/weir-run/weir/statestore/disk"
)

const (
	keyStateMemory = "state-memory"
	// defaultStateMemory is disk.DefaultMemory.
	defaultStateMemory = "512MiB"
)

// openSpace gives the state folder to this process, which holds the lock of its data directory.
func openSpace(w *wiring) (*disk.Space, error) {
	memory, err := w.Config.stateMemory()
	if err != nil {
		return nil, err
	}
	return disk.Open(filepath.Join(w.Config.Data, datadir.State), disk.Config{Memory: memory, Log: w.Log})
}

func (c *Config) stateMemory() (int64, error) {
	bytes, err := functions.ParseSize(c.StateMemory)
	if err != nil || bytes < disk.MinMemory {
		return 0, usererr.New(fmt.Sprintf("configuration: %s is %q; want a size of %dKiB or more, such as %s", keyStateMemory, c.StateMemory,
			disk.MinMemory>>10, defaultStateMemory))
	}
	return bytes, nil
}
