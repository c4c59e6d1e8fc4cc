// Command guest runs the case that a message's key names.
package main

import (
	"github.com/weir-run/weir/internal/stdpatch/testdata/cases"
	weir "github.com/weir-run/weir/sdk/go"
)

func init() {
	weir.Handle("test/case", func(c *weir.Call, in []byte) error {
		return c.ReplyBytes(cases.Run(c.Key(), in))
	})
}

func main() {}
