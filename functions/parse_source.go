package functions

import "slices"

func decoding(o *object) Decoding {
	return Decoding{
		Format:    o.field("format").text(""),
		KeyFormat: o.field("keyFormat").text(""),
		Key:       o.field("key").text(""),
		Filter:    o.field("filter").text(""),
		EventTime: o.field("eventTime").text(""),

		EventTimeUnit: o.field("eventTimeUnit").text(""),
		ReaderSchema:  o.field("readerSchema").text(""),
		ReaderSubject: o.field("readerSubject").text(""),
		LogicalTypes:  o.field("logicalTypes").text(""),
		RecordNames:   o.field("recordNames").text(""),
	}
}

func (p *parsing) encoding(o *object) Encoding {
	events := o.field("cloudEvents").object()
	defer events.done()
	return Encoding{
		Format:   o.field("format").text(""),
		Registry: p.registry(o.field("schemaRegistry")),
		Subject:  o.field("subject").text(""),
		Schema:   o.field("schema").text(""),
		Message:  o.field("message").text(""),
		CloudEvents: CloudEvents{
			Mode: events.field("mode").text(""), Type: events.field("type").text(""), Source: events.field("source").text(""),
		},
	}
}

func (p *parsing) registry(v value) *Registry {
	if !v.present() {
		return nil
	}
	o := v.object()
	defer o.done()
	return &Registry{
		URL:      o.required("url", "write schemaRegistry: {url: http://localhost:8081}"),
		Username: o.field("username").secret(),
		Password: o.field("password").secret(),
		TLS:      p.tls(o.field("tls")),
	}
}

// fillDeadLetterClusters gives file and Redis ingresses the job's first Kafka cluster, or else the
// server's own.
func (j *Job) fillDeadLetterClusters() {
	cluster := Cluster{Address: EmbeddedCluster}
	if len(j.Egresses) > 0 {
		cluster = j.Egresses[0].Cluster
	} else if i := slices.IndexFunc(j.Ingresses, func(in Ingress) bool { return in.Kafka() }); i >= 0 {
		cluster = j.Ingresses[i].Cluster
	}
	for i := range j.Ingresses {
		if !j.Ingresses[i].Kafka() {
			j.Ingresses[i].Cluster = cluster
		}
	}
}

// addIngress reads the fields that all kinds of ingress share, and adds the ingress to the job.
func (p *parsing) addIngress(o *object, in Ingress) {
	in.Registry = p.registry(o.field("schemaRegistry"))
	parseWatermark(o.field("watermark"), &in)
	invalid := o.field("invalid").object()
	in.Invalid = Invalid{
		NoKey:      InvalidPolicy(invalid.field("noKey").text(string(InvalidDeadLetter))),
		Tombstone:  InvalidPolicy(invalid.field("tombstone").text(string(InvalidDeadLetter))),
		Oversize:   InvalidPolicy(invalid.field("oversize").text(string(InvalidDeadLetter))),
		Malformed:  InvalidPolicy(invalid.field("malformed").text("")),
		DeadLetter: invalid.field("deadLetter").text(""),
		MaxBytes:   int(invalid.field("maxBytes").size(defaultMaxRecordBytes)),
	}
	invalid.done()
	o.done()
	in.ExplicitID = in.DerivedID()
	p.job.Ingresses = append(p.job.Ingresses, in)
}

// routing reads the fields that topics, files and streams share.
func (p *parsing) routing(o *object) IngressTopic {
	t := IngressTopic{
		ValueType: o.field("valueType").text(""),
		KeyHeader: o.field("keyHeader").text(""),
		Decoding:  decoding(o),
	}
	t.Steps, t.Distribution = parseSteps(o.field("steps")), o.field("distribution").text("")
	targets := o.field("targets")
	for _, element := range targets.list() {
		text, ok := element.scalar()
		if !ok {
			continue
		}
		target, err := ParseTypeName(text)
		if err != nil {
			element.problem("use the namespace/name that the module registers", "target: %v", err)
			continue
		}
		t.Targets = append(t.Targets, target)
	}
	if !targets.present() && len(t.Steps) == 0 {
		targets.problem("list the functions that receive the records, such as [ads/impression]", "targets is missing")
	}
	return t
}
