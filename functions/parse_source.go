package functions

import (
	"path/filepath"
	"slices"
	"strings"
)

var formatByExtension = map[string]string{
	".jsonl": FormatJSON, ".ndjson": FormatJSON, ".json": FormatJSON,
	".csv": FormatCSV, ".tsv": FormatCSV, ".txt": FormatText, ".log": FormatText,
}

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

// fileIngress reads the spec of weir.v1/file. The files form one topic, named after the ingress.
func (p *parsing) fileIngress(o *object) {
	in := Ingress{ID: o.required("id", "name the ingress, such as orders"), Start: Start{Type: earliest}, Bounded: &Bound{Type: latest}}
	path := o.path
	o.path = path + ".file"
	in.File = &FileSource{
		Path:      o.required("path", "name a file or a pattern, such as data/*.csv"),
		Encoding:  o.field("encoding").text(""),
		Delimiter: o.field("delimiter").text(""),
		Decimal:   o.field("decimal").text(""),
	}
	for _, name := range o.field("columnNames").list() {
		in.File.ColumnNames = append(in.File.ColumnNames, name.text(""))
	}
	if trim := o.field("trim"); trim.present() {
		on, ok := trim.boolean()
		if in.File.Untrimmed = !on; !ok {
			trim.problem("", "trim must be true or false")
		}
	}
	if columns := p.pairs(o.field("columns")); len(columns) > 0 {
		in.File.Columns = map[string]string{}
		for _, column := range columns {
			in.File.Columns[column.name] = column.value.text("")
		}
	}
	o.path = path + ".topics[0]"
	topic := p.routing(o)
	topic.Topic = in.ID
	fallback(&topic.Format, formatByExtension[filepath.Ext(strings.TrimSuffix(strings.ToLower(in.File.Path), ".gz"))])
	o.path, in.Topics = path, []IngressTopic{topic}
	p.addIngress(o, in)
}

// redisIngress reads the spec of weir.v1/redis-streams. Each stream is a topic.
func (p *parsing) redisIngress(o *object) {
	in := Ingress{ID: o.required("id", "name the ingress, such as orders")}
	path := o.path
	o.path = path + ".redis"
	in.Redis = &RedisSource{
		Address:    o.required("address", "write host:port"),
		Database:   o.field("database").integer(0),
		Username:   o.field("username").secret(),
		Password:   o.field("password").secret(),
		TLS:        p.tls(o.field("tls")),
		ValueField: o.field("valueField").text(""),
	}
	o.path = path
	streams := o.field("streams")
	if !streams.present() {
		streams.problem("list at least one, such as - {stream: orders, key: value.customer, targets: [shop/customer]}", "streams is missing")
	}
	streams.path = path + ".topics"
	for _, element := range streams.list() {
		entry := element.object()
		topic := p.routing(entry)
		topic.Topic = entry.required("stream", "set the Redis key of the stream")
		entry.done()
		in.Topics = append(in.Topics, topic)
	}
	in.Start = p.start(o.field("startupPosition").object())
	p.addIngress(o, in)
}

// webhook reads the spec of weir.v1/webhook.
func (p *parsing) webhook(o *object) {
	w := Webhook{ID: o.required("id", "name the webhook, such as payments"), Secret: o.field("secret").secret(), Decoding: decoding(o)}
	w.Signature = o.field("signature").text("")
	target, unsigned := o.field("target"), o.field("unsigned")
	if !target.present() {
		target.problem("set the function to invoke, such as shop/payment", "target is missing")
	}
	w.Target = convert(target, TypeName{}, ParseTypeName)
	var ok bool
	if w.Unsigned, ok = unsigned.boolean(); unsigned.present() && !ok {
		unsigned.problem("", "unsigned must be true or false")
	}
	o.done()
	p.job.Webhooks = append(p.job.Webhooks, w)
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
