package datadir

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/weir-run/weir/internal/command/hostenv"
)

// identityName is the file in a data directory that tells it from all others. A process that holds the directory's lock knows that
// every one before with this identity is gone.
const identityName = "id"

const maxIdentityBytes = 4 << 10

// Identity returns the directory's unique ID, and creates it on first use. The caller holds the
// lock.
func Identity(dir string) (string, error) {
	path := filepath.Join(dir, identityName)
	text, err := hostenv.ReadFile(path, maxIdentityBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("read the identity of the data directory: %w", err)
	}
	if id := strings.Trim(string(text), "\x00\n"); id != "" { // a power cut may have left a file without its bytes
		return id, nil
	}
	id := rand.Text()
	if err := os.WriteFile(path, []byte(id+"\n"), 0o600); err != nil {
		return "", fmt.Errorf("write the identity of the data directory: %w", err)
	}
	return id, nil
}
