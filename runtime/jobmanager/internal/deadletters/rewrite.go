package deadletters

import (
	"context"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// rewriteBytes limits the records in one query, unless it has only one.
const rewriteBytes = 1 << 20

// refusedBy returns the ID of the egress that refused the letter's record, or "" if it is another
// kind of letter or has lost its value.
func refusedBy(l *Letter) string {
	id, refused := strings.CutPrefix(l.Source, deadletter.RefusedBy)
	if !refused || l.Function != "" || l.Ingress != "" || l.Value != nil && len(l.Value) == 0 {
		return ""
	}
	return id
}

// rewrite sends refused records to their egresses again, in order within each key group.
func (r *redriver) rewrite(ctx context.Context, letters []*Letter) error {
	for len(letters) > 0 {
		change, size := &deadletter.Change{Group: letters[0].ref().Group, Mark: deadletter.Redriven}, 0
		letters = slices.DeleteFunc(letters, func(l *Letter) bool {
			if l.ref().Group != change.Group {
				return false
			}
			if size += l.Bytes; size > rewriteBytes && len(change.Outputs) > 0 {
				return false
			}
			if slices.ContainsFunc(r.job.Egresses, func(e functions.Egress) bool { return e.ID == l.egress && !e.Cluster.Kafka() }) {
				change.Outputs = append(change.Outputs, deadletter.Output{Ref: l.ref(), Egress: l.egress, Key: []byte(l.Key), Value: l.Value})
			} else {
				r.view.Unfit++
			}
			return true
		})
		query := &wire.Query{Key: functions.CopyKeys(r.job.KeyGroups)[deadletter.Home(change.Group, r.job.KeyGroups)], Close: change}
		answer, err := r.handle.AskOwner(ctx, query, dispatchLimit+r.job.Checkpoints.Interval)
		if err != nil {
			return err
		}
		written := int(answer.Closed)
		r.view.Redriven += written
		r.view.Rewritten += written
		r.view.Skipped += len(change.Outputs) - written
	}
	return nil
}
