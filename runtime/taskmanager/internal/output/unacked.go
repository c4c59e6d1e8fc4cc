package output

import (
	"slices"

	"github.com/weir-run/weir/router"
)

// unacked holds at-least-once output until it is acknowledged, so that snapshots can include it.
type unacked struct {
	open  []*Batch // per cluster, being filled
	sent  [][]*Batch
	bytes int // size of open and sent
}

// Batch is the at-least-once output of one turn for one cluster.
type Batch struct {
	Cluster  int
	Chunks   [][]byte
	bytes    int
	captured bool // a snapshot includes the batch and may still read its chunks
}

func newUnacked(clusters int) unacked {
	return unacked{open: make([]*Batch, clusters), sent: make([][]*Batch, clusters)}
}

// room returns space for a record in the open batch of a cluster.
func (u *unacked) room(cluster, size int) []byte {
	if u.open[cluster] == nil {
		u.open[cluster] = &Batch{Cluster: cluster}
	}
	s := u.open[cluster]
	s.bytes += size
	u.bytes += size
	return roomIn(&s.Chunks, size)
}

func (u *unacked) capture() [][][]byte {
	captured := make([][][]byte, len(u.sent))
	for cluster, list := range u.sent {
		for _, s := range list {
			s.captured = true
			captured[cluster] = append(captured[cluster], s.Chunks...)
		}
		if u.open[cluster] != nil {
			u.open[cluster].captured = true
			captured[cluster] = append(captured[cluster], u.open[cluster].Chunks...)
		}
	}
	return captured
}

// Flush passes each open batch to send. The caller must call Acknowledge once the broker has it.
func (o *Buffer) Flush(send func(*Batch)) {
	u := &o.unacked
	for cluster, b := range u.open {
		if b != nil {
			u.open[cluster], u.sent[cluster] = nil, append(u.sent[cluster], b)
			send(b)
		}
	}
}

// Resend queues the encoded at-least-once records from a checkpoint for the next Flush.
func (o *Buffer) Resend(cluster int, records []byte) error {
	for record, err := range router.EgressRecords(records) {
		if err != nil {
			return err
		}
		router.PutEgress(o.unacked.room(cluster, record.Size()), record)
		o.unacked.open[cluster].captured = true
	}
	return nil
}

// Acknowledge releases a batch that the broker has stored.
func (o *Buffer) Acknowledge(s *Batch) {
	u := &o.unacked
	list := u.sent[s.Cluster]
	for i := range list {
		if list[i] == s {
			u.bytes -= s.bytes
			u.sent[s.Cluster] = slices.Delete(list, i, i+1)
			if !s.captured {
				Recycle(s.Chunks)
			}
			return
		}
	}
}

// UnackedInSnapshot reports whether a snapshot may hold records that are still unacknowledged.
func (o *Buffer) UnackedInSnapshot() bool {
	u := &o.unacked
	for cluster, list := range u.sent {
		if slices.ContainsFunc(list, func(s *Batch) bool { return s.captured }) || u.open[cluster] != nil && u.open[cluster].captured {
			return true
		}
	}
	return false
}
