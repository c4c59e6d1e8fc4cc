package output

import "github.com/weir-run/weir/router"

// once holds the open epoch's at-most-once records. They are sent after the commit, and never stored.
type once struct {
	chunks [][][]byte // by cluster; nil if there are none
	bytes  int        // including sealed records, until they are acknowledged or dropped
}

// sendsOnce reports whether a cluster has a path for at-most-once records other than its lanes.
func (o *Buffer) sendsOnce(cluster int) bool {
	_, ok := o.scope.Plan.Clusters[cluster].Egress.(router.OnceSender)
	return ok
}

func (o *Buffer) reserveOnce(cluster, size int) []byte {
	if o.once.chunks == nil {
		o.once.chunks = make([][][]byte, len(o.outboxes))
	}
	o.once.bytes += size
	o.scope.Changed()
	return roomIn(&o.once.chunks[cluster], size)
}

// SentOnce ends the backpressure from at-most-once records that were acknowledged or dropped.
func (o *Buffer) SentOnce(bytes int) { o.once.bytes -= bytes }
