package snapshot

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Files are the open snapshot files of one checkpoint.
type Files []*checkpoint.Snapshot

// Open opens the snapshot files of a manifest.
func Open(ctx context.Context, storage checkpoint.Storage, m *checkpoint.Manifest) (Files, error) {
	return checkpoint.OpenSnapshots(ctx, m.Over(storage), m.Snapshots)
}

// Close closes the files.
func (s Files) Close() {
	_ = checkpoint.CloseSnapshots(s) // opened for reading
}

// each calls do with every section of a kind.
func (s Files) each(kind checkpoint.SectionKind, do func(section checkpoint.Section, body []byte) error) error {
	return checkpoint.ReadSections(s, func(section *checkpoint.Section) bool { return section.Kind == kind },
		func(_ *checkpoint.Snapshot, section checkpoint.Section, body []byte) error { return do(section, body) })
}

// Messages reads the pending messages for wanted keys: first the queued, then those in flight, then
// the unsent, which preserves each sender's order. Spilled messages are passed to segment unread.
// parked says that the message may have been waiting for a retry.
func (s Files) Messages(wanted func(key []byte) bool, message func(m *functions.Message, parked bool), segment func(checkpoint.Segment)) error {
	for _, kind := range []checkpoint.SectionKind{checkpoint.KindMailbox, checkpoint.KindRecorded, checkpoint.KindQueued} {
		err := checkpoint.ReadSections(s, func(s *checkpoint.Section) bool {
			return s.Kind == kind || s.Kind == checkpoint.KindReferences && s.Name == kind.String()
		}, func(file *checkpoint.Snapshot, section checkpoint.Section, body []byte) error {
			if section.Kind != checkpoint.KindReferences {
				return readRun(&section, body, wanted, message)
			}
			segments, err := file.Segments(body)
			if err != nil {
				return err
			}
			for _, place := range segments {
				segment(place)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// readRun decodes a section of messages. Parked ones come first, but nothing marks their end, so
// everything after a failed message counts as parked. If the failed message has since succeeded,
// there is no sign at all, so every message from an address to itself, such as a timer, counts too.
func readRun(section *checkpoint.Section, body []byte, wanted func([]byte) bool, message func(*functions.Message, bool)) error {
	var m functions.Message
	parked := false
	for len(body) > 0 {
		n, err := functions.ParseMessage(body, &m)
		if err != nil {
			return fmt.Errorf("read the checkpointed messages of task %d: %w", section.Task, err)
		}
		body = body[n:]
		if m.Kind == functions.KindRead && !held.IsReport(&m) || !wanted(m.Key) {
			continue // the caller of a read is gone
		}
		queue.ForgetCaller(&m)
		parked = parked || m.Attempts > 0
		toSelf := m.Kind == functions.KindSend && m.Sender == m.Target && string(m.SenderKey) == string(m.Key)
		message(&m, parked || toSelf)
	}
	return nil
}

// Unacked calls do with each task's unacknowledged at-least-once records for each cluster.
func (s Files) Unacked(do func(task int, clusterKey string, records []byte) error) error {
	return checkpoint.ReadSections(s, func(section *checkpoint.Section) bool {
		return section.Kind == checkpoint.KindOutbox && strings.HasPrefix(section.Name, wire.SendSection)
	}, func(_ *checkpoint.Snapshot, section checkpoint.Section, body []byte) error {
		return do(section.Task, strings.TrimPrefix(section.Name, wire.SendSection), body)
	})
}

// Positions are the ingress positions in a checkpoint.
type Positions struct {
	Live    []router.Position
	Retired []router.Position // of topics that only earlier versions read
	marks   map[string]bool
}

// Started reports whether all start offsets of an ingress were resolved, given its restored
// positions.
func (p *Positions) Started(ingress string, restored []router.Position) bool {
	return (len(restored) > 0 || p.marks[settledSection+ingress]) && !p.marks[offsets.UnsettledSection+ingress]
}

// Positions reads the positions of all tasks.
func (s Files) Positions() (*Positions, error) {
	p := &Positions{marks: map[string]bool{}}
	read := func(into *[]router.Position, body []byte) error {
		var positions []router.Position
		err := json.Unmarshal(body, &positions)
		*into = append(*into, positions...)
		return err
	}
	err := s.each(checkpoint.KindPositions, func(_ checkpoint.Section, body []byte) error { return read(&p.Live, body) })
	if err != nil {
		return nil, err
	}
	return p, s.each(checkpoint.KindMeta, func(section checkpoint.Section, body []byte) error {
		if p.marks[section.Name] = true; section.Name == retiredSection {
			return read(&p.Retired, body)
		}
		return nil
	})
}

// ReadOutbox returns the chunks of one lane's outbox in a snapshot file.
func ReadOutbox(ctx context.Context, storage checkpoint.Storage, ref checkpoint.FileRef, lane string) (outbox [][]byte, err error) {
	file, err := checkpoint.OpenSnapshot(ctx, storage, ref)
	if err != nil {
		return nil, err
	}
	files := Files{file}
	defer files.Close()
	err = checkpoint.ReadSections(files, func(section *checkpoint.Section) bool {
		return section.Kind == checkpoint.KindOutbox && section.Name == lane
	}, func(_ *checkpoint.Snapshot, _ checkpoint.Section, body []byte) error {
		outbox = append(outbox, body)
		return nil
	})
	return outbox, err
}
