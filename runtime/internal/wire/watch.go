package wire

import "github.com/weir-run/weir/router"

// featureSubscriptions means that a process understands Call.Watch and Reply.Cursor.
const featureSubscriptions = "subscriptions"

// refuseWatch responds for a peer that would treat a poll as a plain request.
func refuseWatch(c *Call) *Reply {
	problem := router.WatchUnsupported()
	return &Reply{ID: c.ID, Status: problem.Status, Problem: problem}
}
