package checkpoint

import (
	"context"
	"fmt"
	"path"
)

// AddModule stores a WASM module with the savepoint. Call it between Write and Complete.
func (s *Savepoint) AddModule(ctx context.Context, storage Storage, module []byte) error {
	name := s.file(fmt.Sprint("module-", len(s.Modules)))
	err := (&summed{Storage: storage, sums: s.SHA256}).Create(ctx, name, writeBytes(module))
	if err != nil {
		return fmt.Errorf("savepoint %s: %w", s.Name, err)
	}
	s.Modules = append(s.Modules, FileRef{Name: path.Base(name), Length: int64(len(module))})
	return nil
}
