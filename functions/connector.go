package functions

import (
	"fmt"
	"slices"
)

// ConnectorKind declares a kind of module.yaml document that connects a job to another system.
// Parsing, validation, namespace policies, the JSON Schema and the reference page derive from it.
// Package router/connector pairs it with the code that opens it.
//
// The built-in kinds are declared in this package, because their settings are typed fields of Job,
// and because ParseJob must read them in a program that imports nothing else. Other kinds list
// their Fields, and jobs store them as ConnectorSettings.
type ConnectorKind struct {
	Name string // of the document kind, such as weir.v1/file
	Doc  string // a short paragraph of Markdown; links are relative to docs
	Role ConnectorRole
	// Replayable lets shadows read the ingress. It must then stop at router.Position.End, and
	// reading must not change the source.
	Replayable bool
	// Uses lists what a connector uses outside Weir, for the namespace policy. The hosts, files and
	// secrets in Fields are included without it.
	Uses func(Connector, *Dependencies)

	Fields []Field
	// Validate, if set, checks ranges and combinations after each field has passed its type's check.
	Validate func(*ConnectorSettings) (field string, err error)
	// Bounded is set if the ingress ends.
	Bounded bool
	// Loads is set if the ingress implements router.Loader. Other inputs can wait only for such an
	// ingress, or for a bounded one.
	Loads bool
	// ReadsOnce is set if the source cannot deliver a record again, so that restorePoints.keepInput keeps
	// it. The ingress must have one partition, which Positions names from the start.
	ReadsOnce bool
	// Destination names where an egress writes, without credentials. It is shown to users, and is
	// part of lane IDs, so it must return the same text in every release.
	Destination func(*ConnectorSettings) string
	// Upserts is set if the egress can overwrite rows. It then also gets the records that a replay must not
	// append; see router.EgressRecord.Repeated.
	Upserts bool
	// VersionField names the field, if any, with which the egress drops writes of older versions. A restore
	// can remove it.
	VersionField string
	// Transaction, if set, returns the same text for egresses that can share a transaction. The first
	// of them in a job then gets the records of all in order, each with its egress's ID as the topic.
	Transaction func(*ConnectorSettings) string

	registered bool
	read       func(*parsing, *object)                     // adds a document's spec to the job
	check      func(f *findings, path string, c Connector) // validates what is specific to the kind
}

// ConnectorRole is the part that a connector plays in a job.
type ConnectorRole string

// The roles of connectors. Schedules and webhooks are ingresses with their own lists in Job.
const (
	IngressRole  ConnectorRole = "ingress"
	EgressRole   ConnectorRole = "egress"
	scheduleRole ConnectorRole = "schedule"
	webhookRole  ConnectorRole = "webhook"
)

// connectorKinds changes only at the start of the program.
var connectorKinds = []*ConnectorKind{ScheduleKind, KafkaIngressKind, KafkaEgressKind, FileKind, RedisKind, WebhookKind}

// ConnectorKinds returns the built-in and the registered kinds.
func ConnectorKinds() []*ConnectorKind { return slices.Clone(connectorKinds) }

func connectorKind(name string) *ConnectorKind {
	if i := slices.IndexFunc(connectorKinds, func(k *ConnectorKind) bool { return k.Name == name }); i >= 0 {
		return connectorKinds[i]
	}
	return nil
}

// Connector is a view of one ingress, egress, schedule or webhook of a job.
type Connector struct {
	Kind     string
	Role     ConnectorRole
	ID       string
	Settings *ConnectorSettings // nil if the kind is built in

	// The one that matches Role is set.
	Ingress  *Ingress
	Egress   *Egress
	Schedule *Schedule
	Webhook  *Webhook
}

// String names the connector in messages, such as "ingress orders".
func (c Connector) String() string { return string(c.Role) + " " + c.ID }

// Declaration returns the connector's kind, or an error if this program has none for its role.
func (c Connector) Declaration() (*ConnectorKind, error) {
	if k := connectorKind(c.Kind); k != nil && k.Role == c.Role && k.registered == (c.Settings != nil) {
		return k, nil
	}
	return nil, fmt.Errorf("this release of Weir has no %s of kind %.100q", c.Role, c.Kind)
}

// Connector returns the view of the ingress.
func (in *Ingress) Connector() Connector {
	c := Connector{Kind: kindKafkaIngress, Role: IngressRole, ID: in.ID, Ingress: in}
	switch {
	case in.Settings != nil:
		c.Kind, c.Settings = in.Settings.Kind, in.Settings
	case in.File != nil:
		c.Kind = kindFile
	case in.Redis != nil:
		c.Kind = kindRedis
	}
	return c
}

// Replayable reports whether a shadow can read the ingress.
func (in *Ingress) Replayable() bool {
	kind, err := in.Connector().Declaration()
	return err == nil && kind.Replayable
}

// Connector returns the view of the egress.
func (e *Egress) Connector() Connector {
	c := Connector{Kind: kindKafkaEgress, Role: EgressRole, ID: e.ID, Egress: e}
	if s := e.Cluster.Settings; s != nil {
		c.Kind, c.Settings = s.Kind, s
	}
	return c
}

// Connector returns the view of the schedule.
func (s *Schedule) Connector() Connector {
	return Connector{Kind: kindSchedule, Role: scheduleRole, ID: s.ID, Schedule: s}
}

// Connector returns the view of the webhook.
func (w *Webhook) Connector() Connector {
	return Connector{Kind: kindWebhook, Role: webhookRole, ID: w.ID, Webhook: w}
}

// Connectors returns the job's ingresses, schedules, webhooks and egresses, in that order.
func (j *Job) Connectors() (all []Connector) {
	for i := range j.Ingresses {
		all = append(all, j.Ingresses[i].Connector())
	}
	for i := range j.Schedules {
		all = append(all, j.Schedules[i].Connector())
	}
	for i := range j.Webhooks {
		all = append(all, j.Webhooks[i].Connector())
	}
	for i := range j.Egresses {
		all = append(all, j.Egresses[i].Connector())
	}
	return all
}

// list returns the path of the role's list in Job.
func (r ConnectorRole) list() string {
	if r == IngressRole || r == EgressRole {
		return string(r) + "es"
	}
	return string(r) + "s"
}

// checkConnectors validates all connectors. Schedules and webhooks share their IDs with ingresses.
func (j *Job) checkConnectors(f *findings) {
	counts, inputs, outputs := map[ConnectorRole]int{}, map[string]string{}, map[string]string{}
	for _, c := range j.Connectors() {
		path := fmt.Sprintf("%s[%d]", c.Role.list(), counts[c.Role])
		if counts[c.Role]++; c.Role == EgressRole {
			unique(f, outputs, path+".id", "egress", c.ID)
		} else {
			unique(f, inputs, path+".id", "ingress", c.ID)
		}
		kind, err := c.Declaration()
		if err != nil {
			f.add(path, "check the kind, or upgrade Weir", "%v", err)
			continue
		}
		if kind.check(f, path, c); c.Role == IngressRole {
			j.checkIngress(f, path, c.Ingress)
		}
	}
}
