// Command noisy is the module of the soak test's misbehaving tenant.
package main

import (
	"errors"
	"strings"

	weir "github.com/weir-run/weir/sdk/go"
)

var (
	hoard = weir.Bytes("hoard")
	held  [][]byte
	spins int
)

func init() { weir.Handle("noisy/act", act) }

func act(c *weir.Call, action string) error {
	switch action {
	case "spin":
		for spins >= 0 {
			spins++
		}
	case "allocate":
		for {
			held = append(held, make([]byte, 8<<20))
		}
	case "log":
		line := strings.Repeat("noise ", 40)
		for range 1000 {
			c.Log(line)
		}
	case "hoard":
		hoard.Set(c, append(make([]byte, 256<<10), hoard.Get(c)...))
	case "send":
		c.SendString("shop/account#pay", "a0", `{"Seq":1,"Cents":1}`)
	default:
		return errors.New("failed on purpose")
	}
	return c.ReplyString("done")
}

func main() {}
