package resourcemanager

import (
	"context"
	"time"

	"github.com/weir-run/weir/functions"
)

// Driver starts and stops TaskManagers: processes of this host, or whatever a platform runs. It is crossed once for each of them,
// and never on the way of a message. drivertest holds the implementations to what stands here.
//
// A TaskManager is known by its name alone: it registers under it, and a driver that is made later finds it by it, since
// TaskManagers may outlive the process that had them started. Calls for one name come one after another, those for several at
// once. A call ends when its context does, with an error.
type Driver interface {
	// Start has the TaskManager of a name started, and may return before it has registered. Where it runs already nothing is
	// started, and that is no error. After an error it may be there all the same.
	Start(ctx context.Context, name string) error
	// Stop has the TaskManager of a name end as SIGTERM ends it, so that it is rid of its tasks first, and may return before it
	// has ended. Where none runs there is nothing to do, and that is no error.
	Stop(ctx context.Context, name string) error
}

// Fleet is the TaskManagers that a Driver has started, as demand is. Others may register beside them, and are left alone.
type Fleet struct {
	Driver Driver           // nil: there is no fleet
	Name   string           // TaskManagers are named so, with '-' and a number from 1 on; nothing else in the cluster may be
	Min    int              // so many are there without any demand
	Max    int              // at most
	Slots  int              // of each
	Spare  int              // so many slots are free beside those that jobs wait for, as far as Max allows
	Idle   time.Duration    // how long one is without tasks before it is stopped
	Labels functions.Labels // of each, until one registers with others
	// Resources are those of each, until one registers with more cores, or more memory. With none, nothing is started for tasks that need some.
	Resources functions.Resources
}
