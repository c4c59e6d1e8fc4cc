package resourcemanager

import (
	"context"
	"time"

	"github.com/weir-run/weir/functions"
)

// Driver starts and stops TaskManagers, as local processes or on a platform. It is never on the
// message path. Package drivertest checks this contract.
//
// A TaskManager is identified only by the name under which it registers. It may outlive the process
// that started it, so a later Driver must find it by that name. Calls for one name are sequential;
// calls for different names may be concurrent. A call returns an error when its context is done.
type Driver interface {
	// Start starts the named TaskManager, and may return before it registers. It does nothing and
	// succeeds if the TaskManager is running. After an error, it may still have started.
	Start(ctx context.Context, name string) error
	// Stop shuts the named TaskManager down as SIGTERM does, so that it hands over its tasks first,
	// and may return before it exits. It succeeds if the TaskManager is not running.
	Stop(ctx context.Context, name string) error
}

// Fleet configures the TaskManagers that a Driver autoscales. It never stops any others.
type Fleet struct {
	Driver Driver           // nil disables autoscaling
	Name   string           // TaskManagers are Name-1, Name-2, ...; no others may use these
	Min    int              // TaskManagers that run even without demand
	Max    int              // upper limit on TaskManagers
	Slots  int              // per TaskManager
	Spare  int              // free slots to keep beyond those requested, within Max
	Idle   time.Duration    // how long a TaskManager is without tasks before it is stopped
	Labels functions.Labels // expected of each TaskManager, until one registers with others
	// Resources are expected of each TaskManager, until one registers with more cores or memory. If
	// zero, none is started for tasks that request resources.
	Resources functions.Resources
}
