package workflows

import (
	"errors"
	"strconv"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/sdk/abi"
)

// updateToken returns the token under which the request of an update is held.
func updateToken(update int64) []byte { return strconv.AppendInt([]byte("update "), update, 10) }

// update passes an update to the machine, and holds its request.
func (r *run) update(m *functions.Message, name string, ext []byte) error {
	d := r.driver
	var update int64
	refused := r.withinShare(m, len(ext), func(maxCount, maxBytes int) (err error) {
		update, err = r.machine.Update(name, m.Value, ext, maxCount, maxBytes)
		return err
	})
	if refused != nil || !held.AwaitsReply(m) || keyed.Redriven(m) {
		return r.acknowledge(m, refused)
	}
	if functions.Ext(m.Ext, functions.TagAsync) != nil {
		d.Output.Reply(m, accepted)
	} else if held.FromJob(m) {
		d.Output.Reply(m, held.Pending)
	}
	_, err := d.State.Hold(m, held.Link{Token: updateToken(update)}) // a new token has room
	return err
}

// Answer also logs a failure, because the sender of an update need not wait for it.
func (r *run) Answer(update int64, result *abi.Record) {
	if result.Flags&abi.FlagFailed != 0 {
		r.log(abi.LogWarn, "update failed", string(result.Aux))
	}
	r.endUpdate(update, result)
	r.driver.err = errors.Join(r.driver.err, r.complete(updateToken(update), result))
}

// complete responds to the requests that are held under a token.
func (r *run) complete(token []byte, result *abi.Record) error {
	d, answer := r.driver, answerOf(result)
	d.effects.Writer = r.writer()
	clients, err := d.State.Complete(&r.message, token, answer)
	for _, correlation := range clients {
		d.Output.ReplyAtCommit(output.Reply{Correlation: correlation, Answer: answer})
	}
	return err
}
