// Package table does much work in init.
package table

import "runtime"

// Squares is the table.
var Squares = map[int]int{}

func init() {
	runtime.Gosched() // takes the callers off the WebAssembly stack
	for n := range 200_000 {
		Squares[n] = n * n
	}
}
