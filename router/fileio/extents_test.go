package fileio

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/functions"
)

func TestUnreadLinesAreKnownBeforeTheFirstPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "in.txt")
		must(0, os.WriteFile(path, []byte("a\nb\nc\n"), 0o600))
		in := must(OpenIngress(Config{Ingress: ingressOf(functions.FormatText, functions.FileSource{Path: path}), Tasks: 1}))
		go func() { must(0, in.Run(t.Context())) }()
		synctest.Wait()
		if e := in.Extents(); len(e) != 1 || e[0].Readable-e[0].Start.Offset != 3 {
			t.Errorf("want 3 unread lines: %+v", e)
		}
	})
}
