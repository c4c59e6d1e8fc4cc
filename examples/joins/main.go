// Command joins has a temporal join, an interval join and a deduplication. Each is an ordered
// function, so it has the same results whether the job keeps up with its topics or catches up.
package main

import weir "github.com/weir-run/weir/sdk/go"

func init() {
	weir.Edition(3)
	weir.Egresses("priced", "attributed", "notified")
}

func main() {}
