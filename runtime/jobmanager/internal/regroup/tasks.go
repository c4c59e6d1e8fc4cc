package regroup

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// writeTasks converts everything except keyed state. A restore routes messages by key, so keeping
// the order of sections and messages keeps the order for each key.
func (c *conversion) writeTasks(ctx context.Context) error {
	var references [][]byte // the new bodies of those sections, in order
	err := c.eachSection(ctx, func(file *checkpoint.Snapshot, s checkpoint.Section) error {
		if s.Kind != checkpoint.KindReferences {
			return nil
		}
		body, err := c.writeSegments(ctx, file, s)
		references = append(references, body)
		return err
	})
	if err != nil {
		return err
	}
	c.result.tasks, err = c.create(ctx, "tasks", func(out *checkpoint.Writer) error {
		left := references
		return c.eachSection(ctx, func(file *checkpoint.Snapshot, s checkpoint.Section) error {
			body, err := file.Read(s)
			if err != nil {
				return err
			}
			switch s.Kind {
			case checkpoint.KindMailbox, checkpoint.KindRecorded, checkpoint.KindQueued:
				body, err = c.convertMessages(body, 0, functions.MaxKeyGroups)
			case checkpoint.KindReferences:
				body, left = left[0], left[1:]
			case checkpoint.KindPositions, checkpoint.KindOutbox, checkpoint.KindMeta: // these belong to no key group
				if s.Group != 0 {
					err = unknown("the " + s.String())
				}
			default:
				err = unknown("the " + s.String())
			}
			if err != nil {
				return err
			}
			return out.Section(s.Kind, s.Task, 0, s.Name, body)
		})
	})
	return err
}

func (c *conversion) eachSection(ctx context.Context, do func(*checkpoint.Snapshot, checkpoint.Section) error) error {
	for _, ref := range c.From.Snapshots {
		file, err := checkpoint.OpenSnapshot(ctx, c.From.Over(c.Storage), ref)
		if err != nil {
			return err
		}
		for _, section := range file.Sections() {
			if err = do(file, section); err != nil {
				break
			}
		}
		if err = errors.Join(err, file.Close()); err != nil {
			return err
		}
	}
	return nil
}

// writeSegments copies the spilled messages that a section refers to, and returns its new body. A
// reference selects a range of old groups, which no range of new groups can express.
func (c *conversion) writeSegments(ctx context.Context, file *checkpoint.Snapshot, s checkpoint.Section) ([]byte, error) {
	body, err := file.Read(s)
	if err != nil {
		return nil, err
	}
	segments, err := file.Segments(body)
	if err != nil {
		return nil, err
	}
	copies := []checkpoint.Segment{}
	for _, old := range segments {
		messages, err := checkpoint.ReadSegment(ctx, c.Storage, &old)
		if err == nil {
			messages, err = c.convertMessages(messages, old.From, old.To)
		}
		if err != nil {
			return nil, err
		}
		if len(messages) == 0 {
			continue
		}
		ref, err := checkpoint.CreateSegment(ctx, c.Storage, fmt.Sprint(c.Prefix, "segment-", len(c.result.segments)), s.Task, [][]byte{messages})
		if err != nil {
			return nil, err
		}
		c.result.segments = append(c.result.segments, ref)
		copies = append(copies, checkpoint.Segment{File: ref, To: functions.KeyGroup(c.KeyGroups), Repeated: old.Repeated})
	}
	return checkpoint.EncodeSegments(copies)
}

// convertMessages returns the messages for the old groups in [from, to) that are still needed.
func (c *conversion) convertMessages(body []byte, from, to functions.KeyGroup) ([]byte, error) {
	kept := make([]byte, 0, len(body))
	var m functions.Message
	for len(body) > 0 {
		n, err := functions.ParseMessage(body, &m)
		if err != nil {
			return nil, fmt.Errorf("a pending message is %w", checkpoint.ErrDamaged)
		}
		body = body[n:]
		if group := groupOf(m.Key, c.From.KeyGroups); group < from || group >= to {
			continue
		}
		switch m.Kind {
		case functions.KindSend, functions.KindIngress, functions.KindRequest, functions.KindMigrate:
		case functions.KindRead:
			if !held.IsReport(&m) { // its caller is gone, and it may name entries of a whole old group
				continue
			}
		case functions.KindChange:
			if !bytes.Equal(m.Key, c.oldKeys[0]) { // every new replica has this change already
				continue
			}
			m.Key = c.newKeys[0]
		default:
			return nil, unknown(fmt.Sprint("a message of kind ", m.Kind))
		}
		kept = functions.AppendMessage(kept, &m)
	}
	return kept, nil
}
