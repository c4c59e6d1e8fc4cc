package taskmanager

import (
	"encoding/json"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// queryLetters tells what became of the redrives of dead letters: the answer to each is in the state of its address, from
// where it is read as state is. It is run in the worker's loop, as are the answers.
func (w *worker) queryLetters(q *wire.Query, answer *wire.Answer) {
	left := 0
	for i := range q.Letters {
		l := &q.Letters[i]
		id, known := w.functionID(l.Function.String())
		if !known || w.runningOwner(l.Key) == nil {
			continue
		}
		left++
		correlation := w.manager.front.wait(waiter{worker: w, tell: func(a router.Answer) {
			redrive := wire.Redrive{}
			if a.Problem != nil {
				answer.Problem = a.Problem.Error()
			} else if err := json.Unmarshal(a.Body, &redrive); err != nil {
				answer.Problem = err.Error()
			}
			redrive.Letter = i
			answer.Redrives = append(answer.Redrives, redrive)
			if left--; left == 0 {
				w.send(answer)
			}
		}})
		m := readMessage(id, l.Key, correlation)
		m.Ext = functions.AppendExt(m.Ext, functions.TagIdempotency, []byte(l.Idempotency))
		w.enqueue(m)
	}
	if left == 0 {
		w.send(answer)
	}
}
