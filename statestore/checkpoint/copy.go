package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"io"
)

// CopySavepoint copies a complete savepoint to another storage, byte for byte and under its name: ErrExists when that has one of the
// name, in whatever state. The copy counts once its description is there, which is written last, when all else has been read back.
// One that was cut short is damaged until it is made again, which keeps the files that have arrived.
//
// It does not take the name by a file "begun": a JobManager that begins to lead would call the copy failed. So a savepoint that is written
// meanwhile may have the name first: ErrExists again, and what was copied is removed.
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
	err = to.Create(ctx, described, func(w io.Writer) error {
		_, err := w.Write(description)
		return err
	})
	if errors.Is(err, ErrExists) {
		err = errors.Join(err, s.giveWay(ctx, to))
	}
	if err != nil {
		return nil, fmt.Errorf("copy %s: %w", described, err)
	}
	return s, nil
}

// giveWay removes the files of a copy, but for those that the savepoint which has the name needs: it may be another copy of this one.
func (s *Savepoint) giveWay(ctx context.Context, to Storage) error {
	there, err := readDescription(ctx, to, s.Name, describedFile)
	if errors.Is(err, ErrNotExist) { // it is being deleted, with all that is beside it
		return nil
	}
	if err != nil {
		return err
	}
	return s.remove(ctx, to, func(file string) bool { return s.SHA256[file] != "" && there.SHA256[file] == "" })
}

func (s *Savepoint) copyContent(ctx context.Context, from, to Storage) error {
	// Else a damaged file would stay in the way of a copy of the mended one.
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
