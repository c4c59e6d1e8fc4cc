package s3server

import (
	"errors"
	"io/fs"
	"path/filepath"
)

// Objects counts the objects below a prefix that is a directory, without sending a request.
func (s *Server) Objects(prefix string) (n int, err error) {
	err = filepath.WalkDir(filepath.Join(s.dir, "objects", Bucket, prefix), func(_ string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // deleted during the walk
			return nil
		}
		if err == nil && !entry.IsDir() {
			n++
		}
		return err
	})
	return n, err
}
