package connector

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

const (
	// CheckTimeout limits how long a deployment waits for an external system.
	CheckTimeout = 3 * time.Second

	// WillWait ends the note of a check that could not reach its server. `weir restart --rebuild`
	// deletes no state after such a note, so the text must not change.
	WillWait = "; the job will wait for it"

	probeTimeout  = 3 * time.Second
	probeInterval = 2 * time.Second
)

// Env is what a server provides to connectors. Its methods call the registered Connector.
type Env struct {
	Log *slog.Logger
	// Secret resolves a job's secret reference. Call it for each connection, so that a rotated
	// secret needs no deployment. A registered kind can resolve only the references that it declares.
	Secret func(reference string) (string, error)
	// AllowFile returns an error if jobs may not use a file. It has been called for each FileField.
	AllowFile func(path string) error
	Kafka     Kafka // empty for registered kinds
}

// Kafka holds the server's Kafka settings.
type Kafka struct {
	Default   functions.Cluster // what the address "embedded" refers to; its address may be empty
	Embedded  bool              // Default is the embedded broker
	Library   bool              // records go through the client library
	OwnTopics []string          // which jobs may not use
	// IgnoreLeaderEpochs turns off the check that a new leader's log has the records that were read.
	IgnoreLeaderEpochs bool
	// Secret resolves the server's own credentials.
	Secret func(reference string) (string, error)
	// Shared holds what the connector shares among the jobs of a process. If it is nil, jobs share nothing.
	Shared *sync.Map
}

// bind returns the Connector for a part of a job, and confines e to what a registered kind declares.
// The vault is nil for a built-in kind.
func (e *Env) bind(part functions.Connector) (*Connector, *vault, error) {
	c, err := find(part)
	if err != nil || part.Settings == nil {
		return c, nil, err
	}
	kind, _ := part.Declaration() // find has checked it
	for _, field := range kind.Fields {
		if path := part.Settings.Text(field.Name); field.Type == functions.FileField && path != "" {
			if err := e.AllowFile(path); err != nil {
				return nil, nil, fmt.Errorf("%s: %w", field.Name, err)
			}
		}
	}
	v := &vault{lookup: e.Secret, declared: part.Dependencies()}
	e.Secret, e.Kafka = v.resolve, Kafka{}
	return c, v, nil
}

// egressTo returns an egress that writes to a destination.
func egressTo(c functions.Cluster) functions.Connector {
	e := &functions.Egress{Cluster: c}
	if c.Settings != nil {
		e.ID = c.Settings.ID
	}
	return e.Connector()
}

// OpenIngress opens an ingress or a schedule, without its formats and expressions.
func (e Env) OpenIngress(r *router.IngressRequest) (router.Ingress, error) {
	part := r.Spec.Connector()
	if r.Schedule != nil {
		part = r.Schedule.Connector()
	}
	c, v, err := e.bind(part)
	if err != nil {
		return nil, err
	}
	in, err := c.OpenIngress(e, r)
	if err != nil || v == nil {
		return in, v.redact(err)
	}
	return redactedIngress{in, v}, nil
}

// OpenEgress opens a job's connection to a destination.
func (e Env) OpenEgress(r *router.EgressRequest) (router.Egress, error) {
	c, v, err := e.bind(egressTo(r.Cluster))
	if err != nil {
		return nil, err
	}
	if v == nil {
		return c.OpenEgress(e, r)
	}
	request := *r
	request.Refuse = func(refusals []router.Refusal) { r.Refuse(v.maskCauses(refusals)) }
	out, err := c.OpenEgress(e, &request)
	if err != nil {
		return nil, v.redact(err)
	}
	return redactedEgress{out, v}, nil
}

// Check calls Connector.Check.
func (e Env) Check(ctx context.Context, part functions.Connector) (note string, err error) {
	c, v, err := e.bind(part)
	if err != nil || c.Check == nil {
		return "", err
	}
	note, err = c.Check(ctx, e, part)
	return v.mask(note), v.redact(err)
}

// CheckJob calls every Connector.CheckJob.
func (e Env) CheckJob(ctx context.Context, job *functions.Job) (notes []string, _ error) {
	for _, c := range registered {
		if c.CheckJob != nil {
			more, err := c.CheckJob(ctx, e, job)
			if notes = append(notes, more...); err != nil {
				return nil, err
			}
		}
	}
	return notes, nil
}

// NewWaker returns a Waker for every kind of ingress. It ignores expressions, because a record that
// they reject is work too.
func (e Env) NewWaker() Waker {
	wakers := map[*Connector]Waker{}
	for _, c := range registered {
		if c.NewWaker != nil {
			wakers[c] = c.NewWaker(e)
		}
	}
	return func(ctx context.Context, job *functions.Job, in *functions.Ingress, positions []router.Position) error {
		if c, err := find(in.Connector()); err == nil && wakers[c] != nil {
			return wakers[c](ctx, job, in, positions)
		}
		source, err := e.OpenIngress(&router.IngressRequest{Job: job.Name, Spec: in, Tasks: 1, Positions: positions, Started: true, Log: e.Log})
		if err != nil {
			return err
		}
		return router.AwaitRecord(ctx, source)
	}
}

// Probe checks once whether a destination responds. One without a probe counts as available.
func (e Env) Probe(ctx context.Context, to functions.Cluster) error {
	c, v, err := e.bind(egressTo(to))
	if err != nil || c.Probe == nil {
		return err
	}
	if v != nil {
		v.declared = nil
	}
	return c.Probe(ctx, e, to)
}

// Login calls Connector.Login, if there is one.
func (e Env) Login(ctx context.Context, to functions.Cluster) error {
	c, v, err := e.bind(egressTo(to))
	if err != nil || c.Login == nil {
		return err
	}
	return v.redact(c.Login(ctx, e, to))
}

// Watch reports the result of each probe of a destination until ctx ends.
func (e Env) Watch(ctx context.Context, to functions.Cluster, report func(error)) {
	if c, err := find(egressTo(to)); err == nil && c.Watch != nil {
		c.Watch(ctx, e, to, report)
		return
	}
	e.poll(ctx, to, func(err error) bool { report(err); return true })
}

// Reach waits until a destination responds. If ctx ends first, it returns the last cause.
func (e Env) Reach(ctx context.Context, to functions.Cluster) error {
	if c, err := find(egressTo(to)); err == nil && c.Reach != nil {
		return c.Reach(ctx, e, to)
	}
	cause := context.DeadlineExceeded
	e.poll(ctx, to, func(err error) bool { cause = err; return err != nil })
	return cause
}

// poll probes until ctx ends or again returns false.
func (e Env) poll(ctx context.Context, to functions.Cluster, again func(error) bool) {
	for {
		next := time.After(probeInterval)
		limited, cancel := context.WithTimeout(ctx, probeTimeout)
		err := e.Probe(limited, to)
		if cancel(); ctx.Err() != nil || !again(err) {
			return
		}
		select {
		case <-next:
		case <-ctx.Done():
			return
		}
	}
}
