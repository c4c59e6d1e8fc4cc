package network

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// ballast is the file that fills a disk; a name that nothing else has.
const ballast = ".ballast"

// Disk is a small one in memory, to be seen by some hosts.
type Disk struct{ root *os.File }

// NewDisk makes one that is nowhere yet.
func NewDisk(bytes int64) (*Disk, error) {
	context, err := unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("make a disk: %w", err)
	}
	defer unix.Close(context)
	if err := errors.Join(unix.FsconfigSetString(context, "size", fmt.Sprint(bytes)), unix.FsconfigCreate(context)); err != nil {
		return nil, fmt.Errorf("make a disk: %w", err)
	}
	root, err := unix.Fsmount(context, unix.FSMOUNT_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("make a disk: %w", err)
	}
	return &Disk{root: os.NewFile(uintptr(root), "disk")}, nil
}

// Close gives the disk up; it is gone when the last host is.
func (d *Disk) Close() error { return d.root.Close() }

// Mount shows the disk to the host, and to nobody else, in place of a folder.
func (h *Host) Mount(d *Disk, folder string) error {
	return h.do(func() error {
		tree, err := unix.OpenTree(int(d.root.Fd()), "", unix.AT_EMPTY_PATH|unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
		if err != nil {
			return fmt.Errorf("mount %s at %v: %w", folder, h.Address, err)
		}
		defer unix.Close(tree)
		if err := unix.MoveMount(tree, "", unix.AT_FDCWD, folder, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
			return fmt.Errorf("mount %s at %v: %w", folder, h.Address, err)
		}
		return nil
	})
}

// Fill leaves no room.
func (d *Disk) Fill() error {
	file, err := os.OpenFile(d.path(ballast), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("fill a disk: %w", err)
	}
	defer file.Close() // what matters was written, or there is no room
	for block := make([]byte, 1<<20); ; {
		if _, err := file.Write(block); errors.Is(err, unix.ENOSPC) {
			return nil
		} else if err != nil {
			return fmt.Errorf("fill a disk: %w", err)
		}
	}
}

// Free takes back what Fill did.
func (d *Disk) Free() error {
	if err := os.Remove(d.path(ballast)); err != nil {
		return fmt.Errorf("free a disk: %w", err)
	}
	return nil
}

// Save copies what is on the disk, but for what filled it, into a folder that every process sees.
func (d *Disk) Save(folder string) error {
	if err := os.Remove(d.path(ballast)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("save a disk: %w", err)
	}
	if err := os.CopyFS(folder, os.DirFS(d.path(""))); err != nil {
		return fmt.Errorf("save a disk: %w", err)
	}
	return nil
}

// path reaches a file through this process's own descriptor, since the disk is at no path here.
func (d *Disk) path(name string) string {
	return fmt.Sprintf("/proc/self/fd/%d/%s", d.root.Fd(), name)
}
