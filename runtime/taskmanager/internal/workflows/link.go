package workflows

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

// A function can hold a request and start a run that later completes it. The run then keeps the
// request's credit (see package held), so that the client learns if the run or its messages fail.

// creditShift gives each message a small share, because a run does not know how many it will send.
const creditShift = 16

// receiveLinked is receive. It keeps the credit of the message that starts the run, and returns that
// of any other, as a function does that only stores a message.
func (r *run) receiveLinked(m *functions.Message) error {
	head := &r.machine.Run
	existed := head.Status != workflow.NotStarted
	err := r.receiveTimed(m)
	switch link, linked := held.LinkOf(m.Ext); {
	case !linked:
	case !existed && head.Status != workflow.NotStarted:
		head.Link = link.Append(head.Link)
	default:
		r.driver.effects.ReturnCredit(m)
	}
	return err
}

// shareLink returns the link for the message of a command, or nil.
func (r *run) shareLink(c *abi.Record) []byte {
	link, ok := held.LinkOf(r.machine.Run.Link)
	if !ok || c.Kind != abi.RecordSend {
		return nil
	}
	share := link
	share.Credit >>= creditShift
	link.Credit -= share.Credit
	r.machine.Run.Link = link.Append(identity.Without(r.machine.Run.Link, tags.Link))
	return share.Append(nil)
}

// returnLink returns the remaining credit of a run that has just finished.
func (r *run) returnLink() {
	head, m := &r.machine.Run, r.message
	if head.Link == nil || !head.Status.Finished() {
		return
	}
	m.Ext, head.Link = head.Link, nil
	if failure := answerOf(&head.Result).Problem; failure != nil {
		r.driver.effects.ReportFailure(&m, *failure)
	} else {
		r.driver.effects.ReturnCredit(&m)
	}
}
