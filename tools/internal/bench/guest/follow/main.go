// Command follow appends to a list that clients can follow.
package main

import weir "github.com/weir-run/weir/sdk/go"

var tokens = weir.List[string]("tokens")

func init() {
	weir.Edition(2)
	weir.Handle("bench/answer", func(c *weir.Call, token string) error {
		tokens.Append(c, token)
		return c.Reply(int64(tokens.Len(c)))
	})
	weir.HandleRead("bench/answer#tokens", tokens.Follow)
}

func main() {}
