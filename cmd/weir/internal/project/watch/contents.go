package watch

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

const (
	// maxCompared is the size up to which a file's content is compared, which takes some 0.1 s then. A larger one has changed whenever it was
	// written to.
	maxCompared = 64 << 20
	// maxContents bounds the files whose content is known. They are those that were written to since weir dev began.
	maxContents = 100_000
	// copyTail is how far from the end of a copy of weir dev's output its last line is looked for.
	copyTail = 64 << 10
)

// contents are those that changed files had before the last build, by path: a build may write files anew that are as they were.
type contents map[string]string

// differ notes what a file holds, and says whether that is something else than before. Of a file that is not known yet it is.
func (c contents) differ(path string) bool {
	before, known := c[path]
	is := contentOf(path)
	if len(c) >= maxContents {
		clear(c) // what is written to next has changed
	}
	c[path] = is
	return !known || is != before || is == ""
}

// contentOf tells contents apart; "" is one that was not read.
func contentOf(path string) string {
	stat, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "nothing"
	case err != nil || !stat.IsDir() && (!stat.Mode().IsRegular() || stat.Size() > maxCompared):
		return ""
	case stat.IsDir():
		return "folder"
	}
	file, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer file.Close() // it was only read
	sum := sha256.New()
	if _, err := io.Copy(sum, io.LimitReader(file, maxCompared)); err != nil {
		return ""
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// copies says whether a file ends with a line and little after it.
func copies(path, line string) bool {
	stat, err := os.Stat(path)
	if err != nil || !stat.Mode().IsRegular() || line == "" {
		return false
	}
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close() // it was only read
	end, err := io.ReadAll(io.NewSectionReader(file, max(0, stat.Size()-copyTail), copyTail))
	return err == nil && bytes.Contains(end, []byte(line))
}
