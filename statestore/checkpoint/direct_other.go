//go:build !linux

package checkpoint

import (
	"errors"
	"os"
)

// setDirect is for Linux only.
func setDirect(*os.File, bool) error { return errors.ErrUnsupported }

// openDirect is for Linux only.
func openDirect(*os.File) (*os.File, error) { return nil, errors.ErrUnsupported }

// cached is for Linux only.
func cached(*os.File, int64, int) bool { return false }
