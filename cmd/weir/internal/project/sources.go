package project

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/format"
)

var escapePattern = strings.NewReplacer(`\`, `\\`, "[", `\[`, "*", `\*`, "?", `\?`)

// prepareSources makes the paths of file ingresses absolute, and checks the job's expressions while
// their lines in module.yaml are still known.
func prepareSources(job *functions.Job, folder string) error {
	for i := range job.Ingresses {
		file := job.Ingresses[i].File
		if file == nil || filepath.IsAbs(file.Path) {
			continue
		}
		path := filepath.Join(folder, file.Path)
		if _, err := os.Stat(path); err != nil { // a pattern, in which the folder must stay literal
			path = filepath.Join(escapePattern.Replace(folder), file.Path)
		}
		file.Path = path
	}
	return format.Check(job)
}
