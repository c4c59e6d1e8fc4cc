// Command mix is six everyday functions over one stream of payments, written without regard for the
// sandbox. bench/peers/flink/MixFunctions.java has the same functions for Flink.
package main

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

type Payment struct {
	ID       string `json:"id"`
	Merchant string `json:"merchant"`
	Cents    int64  `json:"cents"`
}

type Tracked struct {
	At         time.Time      `json:"at"`
	Properties map[string]any `json:"properties"`
}

type Logged struct {
	Card    string `json:"card"`
	Request string `json:"request"`
}

var (
	total  = weir.Int64("total")
	recent = weir.JSON[[]Payment]("recent")
	spent  = weir.Map[string, int64]("spent")
	line   = regexp.MustCompile(`^(\w+) (\S+) HTTP/[\d.]+ (\d{3})$`)
)

func add(c *weir.Call, n int64) int64 {
	n += total.Get(c)
	total.Set(c, n)
	return n
}

func sum(c *weir.Call, p Payment) error {
	c.Egress("out").Put(c.Key(), add(c, p.Cents))
	return nil
}

// history keeps the last 50 payments, about 4 KB, as one value.
func history(c *weir.Call, p Payment) error {
	last := append(recent.Get(c), p)
	if len(last) > 50 {
		last = last[1:]
	}
	recent.Set(c, last)
	var n int64
	for _, p := range last {
		n += p.Cents
	}
	c.Egress("out").Put(c.Key(), n)
	return nil
}

// entries keeps about 500 map entries per key.
func entries(c *weir.Call, p Payment) error {
	n := spent.Get(c, p.Merchant) + p.Cents
	spent.Set(c, p.Merchant, n)
	c.Egress("out").Put(c.Key(), n)
	return nil
}

// loose reads free-form properties and a time with an offset.
func loose(c *weir.Call, t Tracked) error {
	c.Egress("out").Put(c.Key(), add(c, int64(t.Properties["seats"].(float64))+int64(t.At.Hour())))
	return nil
}

// text parses a log line and replaces the card with its hash.
func text(c *weir.Call, l Logged) error {
	m, user := line.FindStringSubmatch(l.Request), sha256.Sum256([]byte(l.Card))
	c.Egress("out").PutJSON(c.Key(), []string{hex.EncodeToString(user[:]), m[2], fmt.Sprintf("%s #%d", m[3], add(c, 1))})
	return nil
}

func init() {
	weir.Handle("mix/sum", sum, total)
	weir.Handle("mix/history", history, recent)
	weir.Handle("mix/entries", entries, spent)
	weir.Handle("mix/loose", loose, total)
	weir.Handle("mix/text", text, total)
	weir.Handle("mix/avro", sum, total)
}

func main() {}
