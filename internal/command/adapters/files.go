package adapters

import (
	"fmt"
	"path/filepath"
	"strings"
)

// allowFile confines file ingresses to the input folder of the data directory. Otherwise any job
// could read the server's credentials and the checkpoints of other jobs.
func (a *Set) allowFile(path string) error {
	if a.Config.AnyInputFile {
		return nil
	}
	folder := filepath.Join(a.Config.Data, "input")
	root, rootErr := filepath.EvalSymlinks(folder)
	target, err := filepath.EvalSymlinks(path)
	if rootErr != nil || err != nil || !strings.HasPrefix(target, root+string(filepath.Separator)) {
		return fmt.Errorf("a file is missing or outside %s; move it there, make that folder a link to your data, or use weir run", folder)
	}
	return nil
}
