package cronio

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
)

// Connector runs schedules.
var Connector = &connector.Connector{
	Kinds: []*functions.ConnectorKind{functions.ScheduleKind},
	OpenIngress: func(_ connector.Env, r *router.IngressRequest) (router.Ingress, error) {
		return OpenIngress(Config{Job: r.Job, Schedule: *r.Schedule, Positions: r.Positions, Log: r.Log})
	},
}
