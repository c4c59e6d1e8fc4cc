package disk

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// FuzzImage reads arbitrary bytes as an image, with and without a valid checksum. An accepted image
// must have its whole body.
func FuzzImage(f *testing.F) {
	dir := f.TempDir()
	m := &image{Format: imageFormat, Job: "job", Group: 3, Extents: make([]extent, 1), Slots: 1, Chunks: []chunkShape{{16, 4}}, body: []byte("slots...body")}
	if err := m.write(dir, "boot"); err != nil {
		f.Fatal(err)
	}
	whole, err := os.ReadFile(m.path)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(whole)
	f.Add(whole[len(lineSum(nil)):])
	path := filepath.Join(dir, "fuzzed") // a process tries one input at a time
	f.Fuzz(func(t *testing.T, b []byte) {
		fields, body, _ := bytes.Cut(b, []byte("\n"))
		for _, content := range [][]byte{b, slices.Concat(lineSum(fields), b)} {
			if err := os.WriteFile(path, content, 0o600); err != nil {
				t.Fatal(err)
			}
			m, err := readImage(path)
			switch {
			case errors.Is(err, errDamaged), errors.Is(err, io.EOF):
			case err != nil:
				t.Fatal(err)
			case m.Format != imageFormat || m.Bytes != int64(len(body)):
				t.Fatalf("format %d with a body of %d bytes is taken, and there are %d", m.Format, m.Bytes, len(body))
			}
			if err := os.Remove(path); err != nil { // overwriting a file would flush it to disk
				t.Fatal(err)
			}
		}
	})
}
