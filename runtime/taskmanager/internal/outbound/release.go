package outbound

import (
	"context"
	"encoding/binary"

	"github.com/weir-run/weir/router"
)

// release notifies another job that a call to it has ended, so that its stored response may expire.
// It waits for the commit of that end, because a restart would otherwise repeat the call.
type release struct {
	request *router.ServiceRequest
	key     string // of the call's ticket
	ended   uint64 // the last trigger sealed before the call ended
}

// releaseRequest returns the request that releases a call, or nil if its service is not a job.
func (d *Dispatcher) releaseRequest(c *call) *router.ServiceRequest {
	job := d.Scope.Plan.Job
	service := job.Service(c.Service)
	if service == nil || service.Job == "" || job.HTTP.CallsDisabled || d.Send == nil {
		return nil
	}
	r := c.request(job, service)
	r.Method, r.Header, r.Body = router.MethodRelease, nil, nil
	if d.Scope.Secret != nil { // the body is the value of tags.Release
		r.Body = binary.LittleEndian.AppendUint64(nil, uint64(job.PointPolicy().KeepFor.Milliseconds()))
	}
	return r
}

func (d *Dispatcher) queueRelease(t *ticket) {
	if t.release != nil {
		d.releases = append(d.releases, release{t.release, t.key, d.Scope.Trigger})
		d.awaited.Store(true)
	}
}

// sendReleases sends the releases that are committed.
func (d *Dispatcher) sendReleases() {
	for len(d.releases) > 0 && d.releases[0].ended < d.committed.Load() {
		if r := shift(&d.releases); d.tickets[r.key] == nil { // a repair may have made the call again
			_, _ = d.Send(context.Background(), r.request) // it only queues the request
		}
	}
}
