package access

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/weir-run/weir/statestore/checkpoint"
)

// Modules are stored once by digest. A marker file records each namespace that may use one.
func moduleMarker(module, namespace string) string {
	return fmt.Sprintf("access/modules/%x", sha256.Sum256([]byte(namespace+" "+module)))
}

// GrantModule lets a namespace use the module with the given digest.
func (s *Store) GrantModule(ctx context.Context, module, namespace string) error {
	err := writeJSON(ctx, s.storage, moduleMarker(module, namespace), map[string]string{"module": module, "namespace": namespace})
	if errors.Is(err, checkpoint.ErrExists) {
		return nil
	}
	return err
}

// HasModule reports whether the principal can view a namespace that may use the module.
func (s *Store) HasModule(ctx context.Context, p Principal, module string) (bool, error) {
	if p.Can(Viewer, AllNamespaces) {
		return true, nil
	}
	for _, namespace := range p.Namespaces(Viewer) {
		if err := readJSON(ctx, s.storage, moduleMarker(module, namespace), new(struct{})); !errors.Is(err, checkpoint.ErrNotExist) {
			return err == nil, err
		}
	}
	return false, nil
}
