// Command guest runs the case that a message's key names.
package main

import (
	"runtime"
	"strconv"

	"github.com/weir-run/weir/internal/stdpatch/testdata/cases"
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
		return c.ReplyBytes(cases.Run(c.Key(), in))
	})
}

func main() {}
