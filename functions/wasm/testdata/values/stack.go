package main

import (
	"runtime"
	"strconv"

	weir "github.com/weir-run/weir/sdk/go"
)

// mover grows the stack and collects garbage while it is being marshaled, and keeps its receiver.
type mover struct{ calls int }

var lastMover *mover

func (m *mover) MarshalJSON() ([]byte, error) {
	lastMover = m
	recurse(100)
	runtime.GC()
	lastMover.calls++
	return []byte(strconv.Itoa(m.calls)), nil
}

func recurse(n int) byte {
	var frame [512]byte
	if frame[n] = 1; n > 0 {
		frame[recurse(n-1)]++
	}
	return frame[n]
}

// putLocals writes values of every shape that an interface can hold from the stack.
func putLocals(c *weir.Call, n int64) error {
	type pair struct {
		A, B mover
		List []int64
	}
	done := make(chan error)
	go func() { // a new goroutine has a small stack
		p, q, number := pair{List: []int64{n}}, pair{}, n
		out := c.Egress("out")
		out.PutJSON("", &p)
		out.PutJSON("", p)
		out.PutJSON("", struct{ P *pair }{&q})
		out.PutJSON("", [1]*int64{&number})
		out.PutJSON("", map[string]any{"a": &mover{}, "b": n})
		out.PutJSON("", struct{ M map[int64]*mover }{map[int64]*mover{n: {}}})
		out.PutJSON("", p.A.calls+q.B.calls)
		close(done)
	}()
	return <-done
}
