package functions

import (
	"maps"
	"reflect"
	"slices"
)

// RegisterConnectorKind adds a kind to module.yaml. connector.Register calls it, before any job is
// read. It panics if the declaration is incomplete or its name is taken.
//
// Besides its Fields, an egress has id and delivery. An ingress has id, targets and the other
// fields that all ingresses share. Both have one topic, which is named after the ID.
func RegisterConnectorKind(k *ConnectorKind) {
	switch all, _ := documentKinds(); {
	case connectorKind(k.Name) == k:
		return
	case slices.ContainsFunc(all, func(d documentKind) bool { return d.name == k.Name }):
		panic("functions: kind " + k.Name + " is registered twice")
	case k.Role != IngressRole && (k.Role != EgressRole || k.Destination == nil):
		panic("functions: kind " + k.Name + " must be an ingress, or an egress with a Destination")
	case k.Uses == nil && !slices.ContainsFunc(k.Fields, func(f Field) bool {
		return f.Type >= HostField && f.Type <= FileField && (f.Required || f.Default != "")
	}):
		panic("functions: kind " + k.Name + " would escape namespace policies; give it a required host, URL or file, or set Uses")
	}
	k.read, k.check, k.registered = k.readFields, k.checkFields, true
	connectorKinds = append(connectorKinds, k)
}

// BuiltIn reports whether the kind has typed fields in Job instead of ConnectorSettings.
func (k *ConnectorKind) BuiltIn() bool { return !k.registered }

func (k *ConnectorKind) readFields(p *parsing, o *object) {
	s := &ConnectorSettings{Kind: k.Name, ID: o.id("name the " + string(k.Role) + ", such as orders"), Values: map[string]string{}}
	for i := range k.Fields {
		k.Fields[i].read(o, s)
	}
	if k.Role == IngressRole {
		in := Ingress{ID: s.ID, Settings: s, Start: Start{Type: earliest}, Topics: p.soleTopic(o, s.ID)}
		if k.Bounded {
			in.Bounded = &Bound{Type: latest}
		}
		p.addIngress(o, in)
		return
	}
	delivery := o.field("delivery").doc("The guarantee. Default: the job's `delivery`.", string(ExactlyOnce), string(AtLeastOnce), string(AtMostOnce))
	out := Egress{ID: s.ID, Cluster: Cluster{Settings: s}, Delivery: Delivery(delivery.text(""))}
	if o.done(); out.Connector().Validate() == nil {
		out.Cluster.Address = k.Destination(s)
	}
	out.fillTopics()
	p.job.Egresses = append(p.job.Egresses, out)
}

// checkFields also refuses the settings of other kinds, which a job in JSON may have.
func (k *ConnectorKind) checkFields(f *findings, path string, c Connector) {
	_, valid := k.inspect(f, path, c.Settings)
	fits := c.Settings.ID == c.ID
	if in := c.Ingress; in != nil {
		fits = fits && in.File == nil && in.Redis == nil && len(in.Topics) == 1 && k.Bounded == (in.Bounded != nil)
	} else if valid {
		checkID(f, path+".id", "egress", c.ID)
		oneOf(f, path+".delivery", string(c.Egress.Delivery), string(ExactlyOnce), string(AtLeastOnce), string(AtMostOnce))
		want := Egress{ID: c.ID, Cluster: Cluster{Address: k.Destination(c.Settings), Settings: c.Settings}, Delivery: c.Egress.Delivery}
		want.fillTopics()
		fits = fits && reflect.DeepEqual(&want, c.Egress)
	}
	if !fits {
		f.add(path, "deploy it from module.yaml", "%s has settings that do not match kind %s", c, k.Name)
	}
}

// inspect validates settings, and returns what their fields use.
func (k *ConnectorKind) inspect(f *findings, path string, s *ConnectorSettings) (d Dependencies, valid bool) {
	before, unknown := len(f.problems)+f.more, maps.Clone(s.Values)
	for _, field := range k.Fields {
		delete(unknown, field.Name)
		switch at, text := joinPath(path, field.Name), s.Text(field.Name); {
		case len(text) > maxAddress:
			f.add(at, "", "%s has %d bytes; the limit is %d", field.Name, len(text), maxAddress)
		case text != "":
			if want := field.inspect(text, &d); want != "" {
				f.add(at, "", "%s must be %s", field.Name, want)
			}
		case field.Required && (field.Type != TLSField || s.TLS == nil):
			f.add(at, field.Doc, "%s is missing", field.Name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(unknown)) {
		f.add(path, "remove it, or upgrade Weir", "unknown field %.64q", name)
	}
	if s.TLS != nil && !slices.ContainsFunc(k.Fields, func(f Field) bool { return f.Type == TLSField }) {
		f.add(path, "remove it, or upgrade Weir", `unknown field "tls"`)
	}
	checkCredentials(f, path, "", s.TLS)
	if d.AddTLS(s.TLS); k.Validate != nil && len(f.problems)+f.more == before {
		if field, err := k.Validate(s); err != nil {
			f.add(joinPath(path, field), "", "%s: %v", field, err)
		}
	}
	return d, len(f.problems)+f.more == before
}

// Validate returns an error if the connector's kind is unknown or its Settings are invalid. A stored
// job can fail it if a later release wrote the job.
func (c Connector) Validate() error {
	_, _, err := c.inspect()
	return err
}

func (c Connector) inspect() (*ConnectorKind, Dependencies, error) {
	kind, err := c.Declaration()
	if err != nil || c.Settings == nil {
		return kind, nil, err
	}
	var f findings
	d, _ := kind.inspect(&f, "", c.Settings)
	return kind, d, f.err()
}
