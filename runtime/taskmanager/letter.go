package taskmanager

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
)

// Headers that are added to a dead letter, after the headers of the original record.
const (
	LetterCause       = output.LetterCause
	LetterFunction    = output.LetterFunction
	LetterKey         = output.LetterKey
	LetterWhere       = output.LetterWhere
	LetterAttempts    = output.LetterAttempts
	LetterTime        = output.LetterTime
	LetterJob         = output.LetterJob
	LetterIdempotency = output.LetterIdempotency
	LetterType        = output.LetterType
	LetterEventTime   = output.LetterEventTime
)

// AppendLetterSource appends the message extensions that let a redriven dead letter appear as its
// original record. where is the letter's LetterWhere header, and value is the letter's value.
func AppendLetterSource(ext []byte, where string, value []byte) []byte {
	return deadletter.AppendSource(ext, where, value)
}

// restoreCaller gives a redriven message its original sender.
func restoreCaller(m *functions.Message, p *plan.Plan) {
	if r := deadletter.RedriveOf(m); r != nil && len(r.CallerKey) <= keyed.MaxKeyBytes {
		if id, known := p.IDs[r.Caller]; known {
			m.Sender, m.SenderKey = id, r.CallerKey
		}
	}
}

// lettersFull reports whether stored dead letters keep the job from taking requests.
func (g *gateway) lettersFull() bool {
	return slices.ContainsFunc(g.tasks(), func(t *task) bool { return t.output.Letters.Full() })
}

// setLettersFull pauses or resumes the input of all tasks, because any of them may send a message
// that fails in another.
func (g *gateway) setLettersFull(full bool) {
	for _, t := range g.tasks() {
		if t.output.Letters.SetJobFull(full) {
			t.commands.Put(command{})
		}
	}
}

func tooManyLetters(job string) router.Answer {
	return refusal(http.StatusServiceUnavailable, "dead-letters-full", "the job has too many dead letters", fmt.Sprintf(
		"job %s has reached the limit of %d stored dead letters or %d MiB, so the request did not run; redrive or delete them with weir dlq, then retry",
		job, deadletter.MaxStored, deadletter.MaxStoredBytes>>20))
}

// letterChange is a change of dead letters and the correlation ID of its response.
type letterChange struct {
	*deadletter.Change
	correlation uint64
}

// closeLetters passes q.Close to its task, which may be nil, and responds after the commit. It
// bypasses the task's queue, so it works under backpressure.
func (g *gateway) closeLetters(t *task, q *wire.Query, answer *wire.Answer) {
	correlation := g.front.wait(waiter{gateway: g, tell: func(a router.Answer) {
		if a.Problem != nil {
			answer.Problem = a.Problem.Error()
		}
		answer.Closed, _ = binary.Varint(a.Body)
		g.send(answer)
	}})
	if t == nil {
		g.front.answer(correlation, recovering())
		return
	}
	t.commands.Put(command{closeLetters: &letterChange{q.Close, correlation}})
}

// updateLetters applies the pending changes and refusals.
func (t *task) updateLetters() error {
	if t.paused { // a redriven record could be refused again
		return t.recordRefusals()
	}
	for _, c := range t.letterChanges {
		closed, err := t.output.Letters.Apply(c.Change, t.releaseLetter)
		if err != nil {
			return err
		}
		rewritten, err := t.output.Rewrite(c.Outputs)
		if err != nil {
			return err
		}
		t.output.ReplyAtCommit(output.Reply{Correlation: c.correlation, Answer: router.Answer{Body: binary.AppendVarint(nil, closed+rewritten)}})
	}
	t.letterChanges = nil
	return t.recordRefusals()
}

// releaseLetter frees the window contents that a removed letter refers to, if any.
func (t *task) releaseLetter(l *deadletter.Letter) error {
	id, known := t.scope.Plan.IDs[l.Fields[LetterFunction]]
	m := &functions.Message{Target: id, Key: l.Record.Key, Value: l.Record.Value, Ext: l.Ext()}
	if !known || t.scope.GroupOf(m.Key) != deadletter.Home(l.Ref.Group, t.scope.Groups) {
		return nil
	}
	return t.executor.Windows().ReleaseFiring(m)
}
