// Package connector is the extension point for ingresses and egresses. A connector is a package
// that exports one Connector, and one line in internal/command/adapters that registers it.
// docs/internals/writing-a-connector.md describes the steps.
package connector

import (
	"context"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// Connector pairs kinds of module.yaml documents with the code that uses them. An ingress kind
// requires OpenIngress, and an egress kind requires OpenEgress. All other functions are optional.
// CheckJob, NewWaker, Watch and Reach serve several documents or jobs, so their Env is not confined
// to one document, and their errors are not redacted.
type Connector struct {
	Kinds []*functions.ConnectorKind

	// OpenIngress and OpenEgress must not wait for a server.
	OpenIngress func(Env, *router.IngressRequest) (router.Ingress, error)
	OpenEgress  func(Env, *router.EgressRequest) (router.Egress, error)

	// Check inspects the external system before a deployment, and must not change it. An error
	// refuses the deployment. If the server is unavailable, Check should say so in the note instead,
	// because the job can wait for it.
	Check func(context.Context, Env, functions.Connector) (note string, err error)
	// CheckJob is a Check of all documents together, for those that share connections. It is called
	// for every job, and sets its own time limit.
	CheckJob func(context.Context, Env, *functions.Job) (notes []string, err error)
	// Warnings returns those that follow from a job's settings. It must not do I/O.
	Warnings func(*functions.Job) []functions.Warning

	// NewWaker is called once per JobManager. Without it, a sleeping job's ingress is opened and
	// read until it has a record.
	NewWaker func(Env) Waker

	// Retention and Release are both required if an ingress makes a router.Reservation. See
	// router.Reserver.
	Retention func(context.Context, Env, router.Reservation) (router.Retention, error)
	Release   func(ctx context.Context, env Env, r router.Reservation, successor *functions.ConnectorSettings) error

	// Appends reports whether an egress whose kind has Upserts may also append.
	Appends func(context.Context, Env, *functions.Egress) bool
	// Rewind is called before a job is restored to earlier positions. It returns an error if the source
	// no longer has the input after them. If the source cannot rewind but can be read again as a whole,
	// it returns a copy of the ingress that does so. It must not change the source.
	Rewind func(context.Context, Env, *functions.Ingress, []router.Position) (*functions.Ingress, error)

	// Probe returns an error if the destination of an egress does not respond, which becomes a
	// problem of the job. Jobs share probes, so it gets no secrets of a registered kind, and a
	// refused login counts as a response.
	Probe func(context.Context, Env, functions.Cluster) error
	// Login connects as the egress would, with its secrets. It is called only while the egress reports
	// a delay although Probe succeeds. Tasks leave a host on which it fails if it succeeds on another.
	Login func(context.Context, Env, functions.Cluster) error
	// Watch and Reach replace the polling of Probe in Env.Watch and Env.Reach.
	Watch func(ctx context.Context, env Env, c functions.Cluster, report func(error))
	Reach func(context.Context, Env, functions.Cluster) error
}

// Waker waits until an ingress of a sleeping job has a record after the positions.
type Waker func(context.Context, *functions.Job, *functions.Ingress, []router.Position) error

// registered changes only at the start of the program.
var registered []*Connector

// Register adds connectors and their kinds to the program. It must be called before any job is read,
// and panics if a connector is incomplete or a kind is taken.
func Register(connectors ...*Connector) {
	for _, c := range connectors {
		for _, kind := range c.Kinds {
			switch {
			case owner(kind) != nil:
				panic("connector: kind " + kind.Name + " is registered twice")
			case kind.Role == functions.IngressRole && c.OpenIngress == nil, kind.Role == functions.EgressRole && c.OpenEgress == nil:
				panic("connector: kind " + kind.Name + " cannot be opened")
			}
			functions.RegisterConnectorKind(kind)
		}
		registered = append(registered, c)
	}
}

func owner(kind *functions.ConnectorKind) *Connector {
	for _, c := range registered {
		if slices.Contains(c.Kinds, kind) {
			return c
		}
	}
	return nil
}

// find returns the Connector for a part of a job, if the part's settings are valid.
func find(part functions.Connector) (*Connector, error) {
	kind, err := part.Declaration()
	if err != nil {
		return nil, err
	}
	if c := owner(kind); c != nil {
		return c, part.Validate()
	}
	return nil, fmt.Errorf("no connector is registered for kind %s", kind.Name)
}
