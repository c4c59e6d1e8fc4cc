package savepoints

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/smallfile"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Modules is the store of WASM modules.
type Modules interface {
	Get(digest string) ([]byte, error)
	Store(ctx context.Context, module []byte) error
}

// Write copies a checkpoint whose outboxes are published into a savepoint. It includes unacknowledged
// at-least-once output, which a job that starts from the savepoint sends.
func Write(ctx context.Context, storage checkpoint.Storage, s *checkpoint.Savepoint, from *checkpoint.Manifest) error {
	m := *from
	facts.Savepoint(&m)
	return s.Write(ctx, storage, &m, func(section *checkpoint.Section) bool {
		return !from.Sent && strings.HasPrefix(section.Name, wire.SendSection)
	})
}

// ModulesOf returns the digests of a version's WASM modules.
func ModulesOf(job *functions.Job) (digests []string) {
	for i := range job.Modules {
		if !job.Modules[i].Remote() {
			digests = append(digests, job.Modules[i].Digest)
		}
	}
	return digests
}

// RunModules returns the digests of the modules that a checkpoint's workflow runs may be on.
func RunModules(m *checkpoint.Manifest) (digests []string) {
	for _, code := range runcode.Needed(m, time.Now().UnixMilli()) {
		digests = append(digests, code.Digest)
	}
	slices.Sort(digests)
	return slices.Compact(digests)
}

// AddModules copies the modules of a checkpoint's workflow runs into its savepoint. It omits those
// that are lost: the state is still worth saving, and a deployment names them. modules may be nil.
func AddModules(ctx context.Context, storage checkpoint.Storage, modules Modules, s *checkpoint.Savepoint, m *checkpoint.Manifest) error {
	if modules == nil {
		return nil
	}
	for _, digest := range RunModules(m) {
		module, err := modules.Get(digest)
		if errors.Is(err, checkpoint.ErrNotExist) || errors.Is(err, checkpoint.ErrDamaged) {
			continue
		}
		if err == nil {
			err = s.AddModule(ctx, storage, module)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// StoreModules adds the modules in a savepoint to the store. modules may be nil.
func StoreModules(ctx context.Context, storage checkpoint.Storage, modules Modules, s *checkpoint.Savepoint) error {
	for _, ref := range s.Modules {
		if modules == nil {
			break
		}
		digest := "sha256:" + s.SHA256[ref.Name]
		if _, err := modules.Get(digest); err == nil {
			continue
		}
		module, err := smallfile.Read(ctx, storage, s.Directory()+ref.Name, ref.Length)
		if err == nil {
			err = modules.Store(ctx, module)
		}
		if err != nil {
			return fmt.Errorf("load module %s from savepoint %s: %w", digest, s.Name, err)
		}
	}
	return nil
}
