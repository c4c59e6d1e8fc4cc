package project

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAnEditionInMainIsRefused(t *testing.T) {
	for function, refused := range map[string]bool{"main": true, "init": false} {
		folder := t.TempDir()
		source := "package main\nimport w \"github.com/weir-run/weir/sdk/go\"\nfunc " + function + "() { w.Edition(2) }\n"
		if err := os.WriteFile(filepath.Join(folder, "main.go"), []byte(source), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := checkGoEdition(folder); (err != nil) != refused || refused && !strings.HasPrefix(err.Error(), "main.go:3: ") {
			t.Errorf("in func %s: got %v", function, err)
		}
	}
}
