package deploy

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// sharedModules is where modules are in a cluster's storage.
	sharedModules = "modules/"
	// fetchLimit bounds how long a module of MaxModuleBytes may take to or from the storage: a job that waits longer restarts.
	fetchLimit = time.Minute
)

func sharedName(digest string) string {
	return sharedModules + strings.TrimPrefix(digest, digestPrefix) + moduleSuffix
}

// share puts a module where the other processes of the cluster find it. What stands there under its name and is not it, is
// replaced.
func (m *Modules) share(ctx context.Context, digest string, module []byte) error {
	if m.shared == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, fetchLimit)
	defer cancel()
	create := func() error {
		return m.shared.Create(ctx, sharedName(digest), func(w io.Writer) error {
			_, err := w.Write(module)
			return err
		})
	}
	err := create()
	if errors.Is(err, checkpoint.ErrExists) {
		if _, err = m.read(ctx, digest); errors.Is(err, checkpoint.ErrDamaged) {
			if err = m.shared.Delete(ctx, sharedName(digest)); err == nil {
				if err = create(); errors.Is(err, checkpoint.ErrExists) {
					err = nil // somebody else has mended it
				}
			}
		}
	}
	if err != nil {
		return fmt.Errorf("share module %s: %w", digest, err)
	}
	return nil
}

// ShareAll shares every module of the directory that the storage does not have. One that is damaged stays out.
func (m *Modules) ShareAll(ctx context.Context) error {
	stored, err := m.stored()
	if err != nil {
		return fmt.Errorf("share modules: %w", err)
	}
	shared, err := m.shared.List(ctx, sharedModules)
	if err != nil {
		return fmt.Errorf("list shared modules: %w", err)
	}
	for digest := range stored {
		if slices.Contains(shared, sharedName(digest)) {
			continue
		}
		module, err := m.local(digest)
		if errors.Is(err, checkpoint.ErrDamaged) || errors.Is(err, checkpoint.ErrNotExist) {
			continue // a job that needs it says so
		}
		if err == nil {
			err = m.share(ctx, digest, module)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fetch gets a module from the cluster's storage, and keeps it in the directory.
func (m *Modules) fetch(digest string) ([]byte, error) {
	if !validDigest(digest) {
		return nil, fmt.Errorf("module %q: %w", digest, ErrNoModule)
	}
	ctx, cancel := context.WithTimeout(context.Background(), fetchLimit)
	defer cancel()
	module, err := m.read(ctx, digest)
	if err != nil {
		return nil, err
	}
	m.copies.Store(digest, true)
	_ = m.keep(digest, module) // a disk that is full costs another fetch
	return module, nil
}

// read reads a module from the cluster's storage.
func (m *Modules) read(ctx context.Context, digest string) ([]byte, error) {
	name := sharedName(digest)
	file, err := m.shared.Open(ctx, name)
	if errors.Is(err, checkpoint.ErrNotExist) {
		return nil, fmt.Errorf("module %s: %w; %s", digest, ErrNoModule, deployAgain)
	}
	if err != nil {
		return nil, fmt.Errorf("fetch module %s: %w", digest, err)
	}
	defer file.Close() // it was only read
	if file.Size() > MaxModuleBytes {
		return nil, fmt.Errorf("module file %s is %w: it has %d bytes, and the limit is %d", name, checkpoint.ErrDamaged, file.Size(), MaxModuleBytes)
	}
	module := make([]byte, file.Size())
	if n, err := file.ReadAt(module, 0); n < len(module) { // a closed connection is io.EOF too
		return nil, fmt.Errorf("fetch module %s: %w", digest, err)
	}
	return module, check(module, digest, name)
}

// keep writes a module to the directory. It is checked whenever it is read, so that a crash may leave anything.
func (m *Modules) keep(digest string, module []byte) error {
	temp, err := os.CreateTemp(m.dir, tempPattern)
	if err != nil {
		return fmt.Errorf("keep module: %w", err)
	}
	_, err = temp.Write(module)
	if err = errors.Join(err, temp.Close()); err == nil {
		err = os.Rename(temp.Name(), m.path(digest))
	}
	if err != nil {
		_ = os.Remove(temp.Name()) // the error before it is the one that counts
		return fmt.Errorf("keep module %s: %w", digest, err)
	}
	return nil
}

// check compares a module with its digest.
func check(module []byte, digest, file string) error {
	sum := sha256.Sum256(module)
	if got := digestPrefix + hex.EncodeToString(sum[:]); got != digest {
		return fmt.Errorf("module file %s is %w: its digest is %s; %s", file, checkpoint.ErrDamaged, got, deployAgain)
	}
	return nil
}

// Evict is Sweep for a process that has copies only. Those in use count as stored now; others go when they were stored before the given time, and the cluster's
// storage can give them again or has collected them.
func (m *Modules) Evict(ctx context.Context, inUse map[string]bool, before time.Time) error {
	stored, err := m.stored()
	if err != nil {
		return fmt.Errorf("sweep module store: %w", err)
	}
	keep := map[string]bool{}
	for digest := range stored {
		if file, err := m.shared.Open(ctx, sharedName(digest)); err == nil {
			_ = file.Close() // it was not even read
			m.copies.Store(digest, true)
		} else if _, seen := m.copies.Load(digest); !seen || !errors.Is(err, checkpoint.ErrNotExist) {
			keep[digest] = true // it may be the only copy
		}
		if inUse[digest] {
			m.renew(digest)
			keep[digest] = true
		}
	}
	return m.Sweep(keep, before)
}

// DropCollected removes the copies of modules that the cluster's storage no longer has, and returns
// their digests. It spares those in use.
func (m *Modules) DropCollected(ctx context.Context, inUse map[string]bool) (dropped map[string]bool, _ error) {
	began := time.Now()
	stored, err := m.stored()
	if err != nil {
		return nil, fmt.Errorf("sweep module store: %w", err)
	}
	shared, err := m.shared.List(ctx, sharedModules)
	if err != nil {
		return nil, fmt.Errorf("list shared modules: %w", err)
	}
	slices.Sort(shared)
	dropped = map[string]bool{}
	for digest := range stored {
		if _, found := slices.BinarySearch(shared, sharedName(digest)); found {
			m.copies.Store(digest, true)
		} else if _, seen := m.copies.Load(digest); seen && !inUse[digest] {
			dropped[digest], err = true, errors.Join(err, m.removeOld(digest, began))
			m.copies.Delete(digest)
		}
	}
	return dropped, err
}
