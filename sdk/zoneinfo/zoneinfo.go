// Package zoneinfo loads time zones from an embedded copy of the IANA database, which is in the
// public domain. time.LoadLocation prefers the host's files even with time/tzdata, so two servers
// could disagree about the bounds of a window.
//
// tools/update-zoneinfo.sh updates the copy, and writes its release to the file VERSION.
package zoneinfo

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	_ "embed"
	"fmt"
	"io"
	"io/fs"
	"sync"
	"time"
)

//go:embed zoneinfo.zip.gz
var compressed []byte

var database = sync.OnceValues(func() (*zip.Reader, error) {
	r, err := gzip.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return nil, err
	}
	archive, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	return zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
})

// Load returns the time zone with an IANA name, which is case-sensitive.
func Load(name string) (*time.Location, error) {
	zones, err := database()
	if err != nil {
		return nil, fmt.Errorf("open the time zone database: %w", err)
	}
	data, err := fs.ReadFile(zones, name)
	if err != nil {
		return nil, fmt.Errorf("unknown time zone %.64q; use an IANA name such as Europe/Berlin or UTC", name)
	}
	return time.LoadLocationFromTZData(name, data)
}
