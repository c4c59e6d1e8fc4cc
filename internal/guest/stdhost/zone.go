package stdhost

import (
	"bytes"
	"compress/gzip"
	_ "embed"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/weir-run/weir/sdk/zoneinfo"
)

const (
	opZone      = 24
	costZone    = 4000
	maxZoneName = 64
)

// zoneNames has the English names of time zones, from Unicode CLDR (see LICENSE.cldr).
// tools/update-zoneinfo.sh generates it.
//
//go:embed zonenames.json.gz
var zoneNames []byte

type namedZone struct {
	ID      string // the canonical name
	Aliases []string
	// Names is sorted by Since, in Unix seconds. An entry applies whenever the zone has its offset,
	// until the next entry with that offset.
	Names []struct {
		Since       int64
		Offset      int
		Short, Long string
	}
	location func() (*time.Location, error)
}

// zones returns the time zones by their lower-case names.
var zones = sync.OnceValues(func() (map[string]*namedZone, error) {
	r, err := gzip.NewReader(bytes.NewReader(zoneNames))
	if err != nil {
		return nil, err
	}
	var list []*namedZone
	if err := json.NewDecoder(r).Decode(&list); err != nil {
		return nil, err
	}
	byName := map[string]*namedZone{}
	for _, z := range list {
		z.location = sync.OnceValues(func() (*time.Location, error) { return zoneinfo.Load(z.ID) })
		for _, alias := range z.Aliases {
			byName[strings.ToLower(alias)] = z
		}
	}
	return byName, nil
})

// zone describes a time zone at an instant, or returns 0 if it is unknown. Buffers: the result, the
// zone's name, the Unix seconds. The result has four lines: the canonical name, the offset in
// seconds, and the short and long English names, which may be empty.
func (h *Host) zone(_ int32, b *buffers) int {
	byName, err := zones()
	if err != nil || len(b[2]) != 8 || !h.spend(costZone) {
		return Declined
	}
	z := byName[strings.ToLower(string(b[1][:min(len(b[1]), maxZoneName)]))]
	if z == nil {
		return 0
	}
	location, err := z.location()
	if err != nil {
		return Declined
	}
	at := int64(le.Uint64(b[2]))
	_, offset := time.Unix(at, 0).In(location).Zone()
	var short, long string
	for _, name := range z.Names {
		if name.Offset == offset && name.Since <= at {
			short, long = name.Short, name.Long
		}
	}
	h.scratch = fmt.Appendf(h.scratch[:0], "%s\n%d\n%s\n%s", z.ID, offset, short, long)
	return deliver(b[0], h.scratch)
}
