package checkpoint

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// This tests the temporary-name path directly, because O_TMPFILE hides it from the public API.

func TestANameThatIsTakenByTheFileItselfIsNotTaken(t *testing.T) {
	for _, test := range []struct {
		name  string
		taker func(temp, path string) error // while the file is written
		want  error
		left  string
	}{
		{"by nobody", func(string, string) error { return nil }, nil, "ours"},
		{"by a link whose answer was lost", os.Link, nil, "ours"},
		{"by another", func(_, path string) error { return os.WriteFile(path, []byte("another's"), 0o600) }, ErrExists, "another's"},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := t.TempDir()
			d, err := Directory(dir)
			if err != nil {
				t.Fatal(err)
			}
			path := filepath.Join(dir, "a")
			err = d.createTemp(path, dir, func(w io.Writer) error {
				temps, err := filepath.Glob(filepath.Join(dir, tempPrefix+"*"))
				if err != nil || len(temps) != 1 {
					t.Fatalf("temporary files %q, %v", temps, err)
				}
				_, err = io.WriteString(w, "ours")
				return errors.Join(err, test.taker(temps[0], path))
			})
			if !errors.Is(err, test.want) {
				t.Errorf("%v, want %v", err, test.want)
			}
			if got, err := os.ReadFile(path); err != nil || string(got) != test.left {
				t.Errorf("read %q, %v", got, err)
			}
			if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
				t.Errorf("left %v, %v", entries, err)
			}
		})
	}
}
