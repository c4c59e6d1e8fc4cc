// Command guest runs the case that a message's key names.
package main

import (
	"runtime"
	"strconv"

	"github.com/weir-run/weir/internal/guest/stdpatch/testdata/cases"
	weir "github.com/weir-run/weir/sdk/go"
)

func init() {
	weir.Handle("test/case", func(c *weir.Call, in []byte) error {
		if c.Key() == "heap goal" {
			for range 10 {
				runtime.GC()
			}
			var stats runtime.MemStats
			runtime.ReadMemStats(&stats)
			return c.ReplyString(strconv.FormatUint(stats.NextGC>>20, 10))
		}
		if c.Key() == "large table" {
			table := make([]byte, 40<<20)
			for range 5000 {
				garbage = make([]byte, 20<<10)
			}
			return c.ReplyBytes(append(table[:0], "kept"...))
		}
		if c.Key() == "peak heap" {
			return c.ReplyString(strconv.FormatUint(peakHeap()>>20, 10))
		}
		return c.ReplyBytes(cases.Run(c.Key(), in))
	})
}

var (
	live    [][]*int
	garbage []byte
)

// peakHeap allocates while the live heap varies, so that some collections have more to scan than
// the pacer expects.
func peakHeap() uint64 {
	for round := range 150 {
		live = nil
		for range round * 37 % 101 {
			live = append(live, make([]*int, 2<<10))
		}
		for range 40 {
			garbage = make([]byte, 100<<10)
		}
	}
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.HeapSys
}

func main() {}
