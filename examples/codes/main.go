// Command codes lets users in with a code that is good once, and for a short time.
//
//	weir invoke auth/code ann ask     a code; a mail would carry it
//	weir invoke auth/code ann "402915 phone"  "welcome", or "wrong"
package main

import (
	"crypto/rand"
	"math/big"
	"strconv"
	"strings"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

const (
	// good is how long a code can be used: short, so that one can watch it. Ten minutes are usual.
	good = 30 * time.Second
	// tries is how often a code may be guessed.
	tries = 3
)

var (
	code  = weir.Int64("code").TTL(good)
	tried = weir.Int64("tried").TTL(good)
	// devices is how often the user came in from each.
	devices = weir.Map[string, int64]("devices")
)

func init() {
	weir.Edition(3)
	weir.Handle("auth/code", enter)
}

func main() {}

// enter gives out a code, or takes one, with the device that it comes from behind it.
func enter(c *weir.Call, text string) error {
	if text == "ask" {
		n, err := rand.Int(rand.Reader, big.NewInt(900_000)) // c.Rand is not for secrets
		if err != nil {
			return err
		}
		code.Set(c, 100_000+n.Int64())
		tried.Delete(c)
		return c.Reply(code.Get(c))
	}
	if !code.Exists(c) {
		return c.ReplyString("ask for a code")
	}
	text, device, _ := strings.Cut(text, " ")
	if text == strconv.FormatInt(code.Get(c), 10) {
		code.Delete(c)
		devices.Set(c, device, devices.Get(c, device)+1)
		return c.ReplyString("welcome")
	}
	tried.Set(c, tried.Get(c)+1)
	if tried.Get(c) == tries {
		code.Delete(c)
	}
	return c.ReplyString("wrong")
}
