package server

import (
	"io/fs"
	"math"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/weir-run/weir/cmd/weir/internal/modulecache"
	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore/disk"
)

// localDisk describes the data directory for the TaskManager's disk budget.
func (w *Resources) localDisk(space *disk.Space, cache *modulecache.Cache) taskmanager.LocalDisk {
	c := &w.Config
	limit, _ := c.DiskLimitBytes() // loading has checked it
	local := taskmanager.LocalDisk{Checkpoints: c.Checkpoints.Address == "", Forget: space.Forget, Short: cache.DiskShort, Modules: cache.Store().Usage}
	var data, checkpoints unix.Stat_t
	if limit == 0 && c.Checkpoints.IsDirectory() && unix.Stat(c.Data, &data) == nil && unix.Stat(c.Checkpoints.Address, &checkpoints) == nil {
		local.Checkpoints = data.Dev == checkpoints.Dev
	}
	local.Free = func() (int64, error) { return freeBytes(c.Data, limit) }
	return local
}

// moduleCollector returns the collector of a leading JobManager.
func (w *Resources) moduleCollector(cache *modulecache.Cache, jobs *jobmanager.Manager) deploy.ModuleCollector {
	const diskPart, most = 16, 256 << 20  // of a namespace's unused modules
	limit, _ := w.Config.DiskLimitBytes() // loading has checked it
	return deploy.ModuleCollector{Modules: cache.Store(), Users: jobs.ModuleUsers, Compiled: cache.Compiled(), Limit: min(limit/diskPart, most), Log: w.Log}
}

// freeStorage returns what measures the checkpoint storage, or nil if that is not a directory.
func (w *Resources) freeStorage() func() (int64, error) {
	c := &w.Config
	switch {
	case c.Checkpoints.Address == "":
		limit, _ := c.DiskLimitBytes() // loading has checked it
		return func() (int64, error) { return freeBytes(c.Data, limit) }
	case c.Checkpoints.IsDirectory():
		return func() (int64, error) { return freeBytes(c.Checkpoints.Address, 0) }
	}
	return nil
}

// freeBytes returns how much a directory can grow within its file system, and within limit unless that is 0.
func freeBytes(dir string, limit int64) (int64, error) {
	var system unix.Statfs_t
	if err := unix.Statfs(dir, &system); err != nil {
		return 0, err
	}
	free := int64(system.Bavail) * int64(system.Bsize)
	if system.Blocks == 0 { // some file systems report no size
		free = math.MaxInt64
	}
	if limit == 0 {
		return free, nil
	}
	// Like the kubelet, count allocated blocks. The final separator follows a symbolic link.
	err := filepath.WalkDir(dir+string(filepath.Separator), func(path string, _ fs.DirEntry, _ error) error {
		var file unix.Stat_t
		if unix.Lstat(path, &file) == nil { // files come and go
			limit -= file.Blocks * 512
		}
		return nil
	})
	return min(free, limit), err
}
