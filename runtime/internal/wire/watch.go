package wire

import (
	"context"

	"github.com/weir-run/weir/router"
)

// featureSubscriptions means that a process understands Call.Watch and Reply.Cursor.
const featureSubscriptions = "subscriptions"

// refuseWatch responds for a peer that would treat a poll as a plain request.
func refuseWatch(c *Call) *Reply {
	problem := router.WatchUnsupported()
	return &Reply{ID: c.ID, Status: problem.Status, Problem: problem}
}

// awaitDetached is Await for a call with Watch.Detach.
func awaitDetached(ctx context.Context, send func(tell func(router.Answer)) (id uint64), forget func(id uint64)) router.Answer {
	ended, end := context.WithCancel(ctx)
	answered := make(chan router.Answer, 1)
	id := send(func(a router.Answer) { answered <- a; end() })
	if len(answered) > 0 {
		return <-answered
	}
	return router.Answer{Pending: func(done func(router.Answer, error)) {
		context.AfterFunc(ended, func() {
			if len(answered) > 0 {
				done(<-answered, nil)
				return
			}
			forget(id)
			done(router.Answer{}, ctx.Err())
		})
	}}
}
