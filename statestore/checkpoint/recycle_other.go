//go:build !linux

package checkpoint

import "io"

func canRecycle(string) (bool, error) { return false, nil }

func (*DirectoryStorage) createRecycled(string, string, func(io.Writer) error) (done bool, err error) {
	return false, nil
}
