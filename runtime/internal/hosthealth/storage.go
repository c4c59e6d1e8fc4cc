package hosthealth

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// directory holds the files of checks and complaints. They are never needed for a recovery.
	directory = "health/"
	// writeBytes is large enough for a write to fail if only small packets pass, or very few.
	writeBytes = 128 << 10
	// SlowWrite is how long a real write may take before its process starts to check writes.
	SlowWrite = 1500 * time.Millisecond
)

// StorageFault describes the checkpoint storage of a process that cannot perform an operation.
func StorageFault(process, operation string) wire.Fault {
	return wire.Fault{Dependency: wire.DependencyStorage, Cause: process + " cannot " + operation + " the checkpoint storage"}
}

// Writes returns the target that checks whether a process can write to the storage. A write costs
// more than a read, so this is needed only after a real write was slow or has failed on some host.
func Writes(storage checkpoint.Storage, process string) Target {
	return Target{
		Key: wire.DependencyStorageWrites, Fault: StorageFault(process, "write to"),
		Watch: Poll(func(ctx context.Context) error { return CheckWrite(ctx, storage, process) }),
	}
}

// CheckWrite writes a file and deletes it. A process has one file, so failed checks leave no more.
func CheckWrite(ctx context.Context, storage checkpoint.Storage, process string) error {
	name := fmt.Sprintf("%swrite-%x", directory, process)
	create := func() error {
		return storage.Create(ctx, name, func(w io.Writer) error {
			_, err := io.CopyN(w, rand.Reader, writeBytes)
			return err
		})
	}
	err := create()
	if errors.Is(err, checkpoint.ErrExists) { // left by an earlier check
		err = cmp.Or(storage.Delete(ctx, name), create())
	}
	if err != nil {
		return err
	}
	return storage.Delete(ctx, name)
}
