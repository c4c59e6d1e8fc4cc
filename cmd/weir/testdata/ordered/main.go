// The guest of the conformance scenario for ordered functions. lib.rs and main.ts do the same.
package main

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

// parse reads "TIME mark", "TIME record TEXT", or "TIME SENDER HANDLER TEXT" for test/relay.
func parse(c *weir.Call, item string, out weir.Collector) error {
	at, rest, _ := strings.Cut(item, " ")
	millis, err := strconv.ParseInt(at, 10, 64)
	if err != nil {
		return err
	}
	c.SetEventTime(time.UnixMilli(millis))
	switch sender, text, _ := strings.Cut(rest, " "); sender {
	case "mark":
		out.EmitWatermark(time.UnixMilli(millis))
	case "record":
		out.CollectString("k", text)
	default:
		c.SendString("test/relay", sender, text)
	}
	return nil
}

// obey reports a message, and carries out "timer:TIME:TOKEN", "cancel:TOKEN", "self" or "next".
func obey(c *weir.Call, text string) error {
	line := fmt.Sprintf("%s at once", text)
	if c.InOrder() {
		line = fmt.Sprintf("%s %d/%d", text, c.EventTime().UnixMilli(), c.Watermark().UnixMilli())
	}
	if text == "echo" {
		line += fmt.Sprint(" ", c.Watermark().UnixMilli())
	}
	c.Egress("out").PutString("k", line)
	switch words := strings.Split(text, ":"); words[0] {
	case "timer":
		millis, err := strconv.ParseInt(words[1], 10, 64)
		c.At(time.UnixMilli(millis)).Token(words[2]).SendString("test/item#low", c.Key(), "ring-"+words[2])
		return err
	case "cancel":
		c.Cancel(words[1])
	case "self":
		c.SendString("test/item#low", c.Key(), "echo")
	case "next":
		c.SendString("test/next", "all", "passed")
	}
	return nil
}

func init() {
	weir.FlatMapStep("test/split", func(s string) ([]string, error) { return strings.Split(s, ","), nil })
	weir.Step("test/parse", parse)
	weir.Handle("test/relay", func(c *weir.Call, text string) error {
		handler, text, _ := strings.Cut(text, " ")
		c.SendString("test/"+handler, "k", text)
		return nil
	})
	for _, name := range []string{"test/item", "test/item#high", "test/item#middle", "test/item#low", "test/next"} {
		weir.Handle(name, obey)
	}
	weir.Ordered("test/item", "high", "middle")
	weir.Ordered("test/next")
	weir.AcceptLate("test/next")
	weir.Egresses("out")
}

func main() {}
