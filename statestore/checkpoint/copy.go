package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"io"
)

// CopySavepoint copies a complete savepoint byte for byte to another storage, under the same name.
// It returns ErrExists if a savepoint in any state has that name. The description is written last,
// after the other files are verified. An interrupted copy is damaged until a retry, which keeps the
// files already copied.
//
// It does not reserve the name with a "begun" file, because a new leader would mark the copy as
// failed. If another savepoint takes the name first, it removes its files and returns ErrExists.
func CopySavepoint(ctx context.Context, from, to Storage, name string) (*Savepoint, error) {
	described := savepointDirectory(name) + describedFile
	description, err := readFile(ctx, from, described, maxSavepointBytes)
	var s *Savepoint
	if err == nil {
		s, err = decodeSavepoint(description, true)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", described, err)
	}
	s.Name = name
	if s.State != SavepointComplete {
		return nil, fmt.Errorf("savepoint %s has failed: %s", name, s.Failed)
	}
	if _, err := ReadSavepoint(ctx, to, name); err == nil {
		return nil, fmt.Errorf("savepoint %s: %w", name, ErrExists)
	} else if !errors.Is(err, ErrNotExist) {
		return nil, err
	}
	if err := s.copyContent(ctx, from, to); err != nil {
		return nil, err
	}
	err = to.Create(ctx, described, writeBytes(description))
	if errors.Is(err, ErrExists) {
		err = errors.Join(err, s.giveWay(ctx, to))
	}
	if err != nil {
		return nil, fmt.Errorf("copy %s: %w", described, err)
	}
	return s, nil
}

// giveWay removes the copied files, except those that the savepoint which took the name needs: that
// may be another copy of s.
func (s *Savepoint) giveWay(ctx context.Context, to Storage) error {
	there, err := readDescription(ctx, to, s.Name, describedFile)
	if errors.Is(err, ErrNotExist) { // the whole savepoint is being deleted
		return nil
	}
	if err != nil {
		return err
	}
	return s.remove(ctx, to, func(file string) bool { return s.SHA256[file] != "" && there.SHA256[file] == "" })
}

func (s *Savepoint) copyContent(ctx context.Context, from, to Storage) error {
	// A damaged file, once copied, would block a retry from a repaired source.
	if err := s.Verify(ctx, from); err != nil {
		return err
	}
	for _, ref := range s.refs() {
		name := s.Directory() + ref.Name
		if err := copyWhole(ctx, from, to, name); err != nil && !errors.Is(err, ErrExists) {
			return fmt.Errorf("copy %s: %w", name, err)
		}
	}
	if err := s.Verify(ctx, to); err != nil {
		return fmt.Errorf("verify the copy: %w", err)
	}
	return nil
}

func copyWhole(ctx context.Context, from, to Storage, name string) error {
	file, err := from.Open(ctx, name)
	if err != nil {
		return err
	}
	defer file.Close() // it was only read
	return to.Create(ctx, name, func(w io.Writer) error {
		_, err := io.Copy(w, io.NewSectionReader(file, 0, file.Size()))
		return err
	})
}

func writeBytes(b []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(b)
		return err
	}
}
