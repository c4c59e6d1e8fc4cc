package functions

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	earliest        = "earliest"
	latest          = "latest"
	atTimestamp     = "timestamp"
	groupOffsets    = "group-offsets"
	specificOffsets = "specific-offsets"

	defaultMaxRecordBytes = 1 << 20     // Kafka's default of message.max.bytes
	defaultTxnTimeout     = time.Minute // Kafka's default of transaction.timeout.ms; ours last milliseconds
	defaultCompression    = "lz4"

	// createdPartitions is what "create: true" gives a topic: enough for a small job to grow, cheap on a laptop.
	createdPartitions = 4
)

var (
	boundTypes   = []string{latest, atTimestamp, "date"}
	startTypes   = []string{earliest, latest, atTimestamp, "date", groupOffsets, specificOffsets}
	compressions = []string{"none", "gzip", "snappy", "lz4", "zstd"}
)

// KafkaIngressKind declares io.statefun.kafka.v1/ingress.
var KafkaIngressKind = &ConnectorKind{
	Name: kindKafkaIngress, Role: IngressRole, Replayable: true, Loads: true, read: (*parsing).kafkaIngress, check: checkKafkaIngress,
	Doc: "Reads Kafka topics. See [TLS](kafka.md#tls), [authentication](kafka.md#authentication), " +
		"[properties](module-yaml.md#statefun-compatibility) and [offsets](module-yaml.md#offsets).",
	Uses: func(c Connector, d *Dependencies) {
		d.Add(UsesGroup, c.Ingress.Group)
		for _, t := range c.Ingress.Topics {
			if d.Add(UsesReadTopic, t.Topic); t.Pattern != "" {
				prefix := "" // the pattern may match any topic that starts with it
				if pattern, err := regexp.Compile(t.Pattern); err == nil {
					prefix, _ = pattern.LiteralPrefix()
				}
				d.Add(UsesReadTopic, prefix+"*")
			}
		}
	},
}

// KafkaEgressKind declares io.statefun.kafka.v1/egress.
var KafkaEgressKind = &ConnectorKind{
	Name: kindKafkaEgress, Role: EgressRole, read: (*parsing).kafkaEgress, check: checkKafkaEgress,
	Doc: "Writes to [Kafka topics](module-yaml.md#egress-topics).",
	Uses: func(c Connector, d *Dependencies) {
		d.addCluster(c.Egress.Cluster)
		d.Add(UsesWriteTopic, c.Egress.Topic)
		d.Add(UsesWriteTopic, c.Egress.Topics...)
		if c.Egress.AnyTopic {
			d.Add(UsesWriteTopic, "*")
		}
	},
}

// kafkaIngress reads the spec of io.statefun.kafka.v1/ingress.
func (p *parsing) kafkaIngress(o *object) {
	in := Ingress{ID: o.id("name the ingress, such as ads/clicks")}
	cluster, properties := p.cluster(o)
	in.Cluster = cluster
	in.Group = o.field("consumerGroupId").
		doc("Receives offsets for lag monitoring; recovery does not use them. Default: named after the job.").text(properties.group)
	topics := o.required("topics", "list at least one, such as - {topic: clicks, targets: [ads/impression]}").
		doc("The topics to read.")
	for _, element := range topics.list() {
		in.Topics = append(in.Topics, p.ingressTopic(element.object()))
	}
	in.Start = p.start(o, startTypes...)
	fallback(&properties.reset, p.defaultStart)
	in.Start.Reset = o.field("autoOffsetResetPosition").
		doc("Applies at the first start if a group offset is missing or out of range.", earliest, latest).text(properties.reset)
	if bounded := o.field("bounded").doc("Makes the ingress end."); bounded.present() {
		in.Bounded = bound(bounded.object())
	}
	p.addIngress(o, in)
}

func (p *parsing) ingressTopic(o *object) IngressTopic {
	t := p.routing(o)
	t.Topic = o.field("topic").doc("The topic's name. Set either this or `pattern`.").text("")
	t.Pattern = o.field("pattern").
		doc("An RE2 expression for whole names. New topics and partitions are found within 10 s.").text("")
	t.Create = partitions(o.field("create"))
	o.done()
	return t
}

// partitions reads create: a number of partitions, true for the default, or false.
func partitions(v value) int {
	if yes, ok := v.doc("Creates a missing topic with this many partitions; `true` means 4.").boolean(); ok {
		if yes {
			return createdPartitions
		}
		return 0
	}
	return v.integer(0)
}

func (p *parsing) start(ingress *object, types ...string) Start {
	o := ingress.field("startupPosition").doc("Where a new ingress starts.").object()
	kind := o.field("type").doc("The position.", types...)
	s := Start{Type: kind.text(p.defaultStart)}
	if kind.node != nil && !slices.Contains(types, s.Type) {
		return s // validation reports the type
	}
	warnUnusedPosition(o, s.Type, types)
	at, offsets := moment(o, "startupPosition", kind), o.field("offsets")
	switch s.Type {
	case "date", atTimestamp:
		s.Type, s.Time = atTimestamp, at
	case specificOffsets:
		s.Offsets = p.offsets(offsets)
		if !offsets.present() {
			kind.problem("add offsets: [{clicks/0: 42}]", "startupPosition specific-offsets has no offsets")
		}
	}
	o.done()
	return s
}

// bound reads where an ingress ends, written as a start is.
func bound(o *object) *Bound {
	kind := o.required("type", "use one of "+strings.Join(boundTypes, ", ")).
		doc("`latest` as of the start, or the first record at or after `time` or `date`.", boundTypes...)
	b := &Bound{Type: kind.text("")}
	warnUnusedPosition(o, b.Type, boundTypes)
	at := moment(o, "bounded", kind)
	if b.Type == "date" || b.Type == atTimestamp {
		b.Type, b.Time = atTimestamp, at
	}
	o.done()
	return b
}

// warnUnusedPosition reports the fields of a position that its type does not use. They are not
// errors, because earlier releases accept them.
func warnUnusedPosition(o *object, kind string, types []string) {
	timed := kind == "date" || kind == atTimestamp
	for _, f := range []struct {
		name, needs string
		used        bool
	}{{"date", "date", timed}, {"time", atTimestamp, timed}, {"offsets", specificOffsets, kind == specificOffsets}} {
		switch {
		case f.used:
		case slices.Contains(types, f.needs):
			o.ignored(f.name, "the type is "+kind+"; set type: "+f.needs)
		default:
			o.ignored(f.name, "this ingress supports only "+strings.Join(types, " and "))
		}
	}
}

// moment reads the time that stands beside a type of date or timestamp.
func moment(o *object, of string, kind value) time.Time {
	date, stamp := o.field("date"), o.field("time")
	if name := kind.text(""); name != "date" && name != atTimestamp {
		return time.Time{}
	}
	if !date.present() {
		date = stamp
	} else {
		o.ignored("time", "date is set; remove one of them")
	}
	if !date.present() {
		kind.problem("add time: 2026-11-21T07:14:00Z", "%s %s has no time", of, kind.text(""))
	}
	return convert(date, time.Time{}, parseTime)
}

// offsets reads "topic/partition: offset" pairs, as a mapping or as StateFun's list of one-pair mappings.
func (p *parsing) offsets(v value) map[string]int64 {
	offsets := make(map[string]int64)
	for _, pair := range p.pairs(v) {
		name, n := pair.name, pair.value.integer(0)
		slash := strings.LastIndexByte(name, '/')
		if slash < 0 || n < 0 {
			pair.value.problem("write topic/partition: offset, such as clicks/0: 42", "offset %q: %d is invalid", name, n)
			continue
		}
		if _, err := strconv.ParseUint(name[slash+1:], 10, 31); err != nil {
			pair.value.problem("write topic/partition: offset, such as clicks/0: 42", "offset %q has no partition number", name)
			continue
		}
		offsets[name] = int64(n)
	}
	return offsets
}

// kafkaEgress reads the spec of io.statefun.kafka.v1/egress.
func (p *parsing) kafkaEgress(o *object) {
	out := Egress{ID: o.id("use the name that functions write to, such as counts or ads/charges")}
	cluster, properties := p.cluster(o)
	out.Cluster = cluster
	timeout := defaultTxnTimeout
	if properties.txnTimeout > 0 {
		timeout = properties.txnTimeout
	}
	fallback(&properties.compression, defaultCompression)
	semantic := o.field("deliverySemantic").doc("The delivery guarantee.").object()
	kind := semantic.field("type").
		doc("`none` means at-least-once, with a warning. Default: the job's `delivery`.", string(ExactlyOnce), string(AtLeastOnce), string(AtMostOnce), "none")
	short := o.field("delivery").doc("Short for `deliverySemantic.type`.", string(ExactlyOnce), string(AtLeastOnce), string(AtMostOnce))
	if text := short.text(""); text != "" {
		if kind.text(text) != text {
			short.problem("keep one of the two", "delivery and deliverySemantic.type differ")
		}
		kind = short
	}
	out.Delivery = Delivery(kind.text(""))
	if out.Delivery == "none" {
		out.Delivery = AtLeastOnce
		p.warn(kind, "deliverySemantic none is treated as at-least-once")
	}
	millis := semantic.field("transactionTimeoutMillis").integer(int(timeout / time.Millisecond))
	out.TxnTimeout = semantic.field("transactionTimeout").
		doc("1s to 15m. Also limits how long a dead server blocks consumers. Recovery extends it for large output.").duration(time.Duration(millis) * time.Millisecond)
	semantic.done()
	out.Encoding = p.encoding(o)
	out.Topic = o.field("topic").doc("The default topic. Default: the first of `topics`, or `id` without its namespace.").text("")
	out.Topics = o.field("topics").doc("The allowed topics. A write to another fails the invocation.").texts()
	out.Create = partitions(o.field("create"))
	out.Compression = o.field("compression").doc("The codec of record batches.", compressions...).text(properties.compression)
	o.done()
	out.AnyTopic = out.Topic == "" && len(out.Topics) == 0
	out.fillTopics()
	p.job.Egresses = append(p.job.Egresses, out)
}

// fillTopics makes the first listed topic the default one, or the name of the egress, and lists the default one.
func (e *Egress) fillTopics() {
	if e.Topic == "" && len(e.Topics) > 0 {
		e.Topic = e.Topics[0]
	}
	if e.Topic == "" {
		e.Topic = e.ID[strings.LastIndexByte(e.ID, '/')+1:]
	}
	for _, topic := range e.Topics {
		if topic == e.Topic {
			return
		}
	}
	e.Topics = append([]string{e.Topic}, e.Topics...)
}

func checkKafkaIngress(f *findings, path string, c Connector) {
	for i := range c.Ingress.Topics {
		t, at := &c.Ingress.Topics[i], fmt.Sprintf("%s.topics[%d]", path, i)
		switch {
		case t.Topic != "" && t.Pattern != "":
			f.add(at+".pattern", "keep one of the two", "topic and pattern are both set")
		case t.Topic == "" && t.Pattern == "":
			f.add(at+".topic", "set topic, or pattern", "a topics entry has neither topic nor pattern")
		case t.Topic != "":
			checkTopic(f, at+".topic", t.Topic)
		default:
			if _, err := regexp.Compile(t.Pattern); err != nil {
				f.add(at+".pattern", "write an RE2 expression that matches whole topic names", "pattern %q: %v", t.Pattern, err)
			}
			if t.Create != 0 {
				f.add(at+".create", "use topic instead of pattern, or remove create", "create cannot be combined with a pattern")
			}
		}
	}
}

func checkKafkaEgress(f *findings, path string, c Connector) {
	out, before := c.Egress, len(f.problems)
	checkID(f, path+".id", "egress", out.ID)
	checkCluster(f, path+".cluster", &out.Cluster)
	oneOf(f, path+".delivery", string(out.Delivery), string(ExactlyOnce), string(AtLeastOnce), string(AtMostOnce))
	if !out.AnyTopic || len(f.problems) == before { // the default topic comes from the id
		checkTopic(f, path+".topic", out.Topic)
	}
	tooMany(f, path+".topics", len(out.Topics))
	for i, topic := range out.Topics {
		if topic != out.Topic {
			checkTopic(f, fmt.Sprintf("%s.topics[%d]", path, i), topic)
		}
	}
	if !slices.Contains(out.Topics, out.Topic) {
		f.add(path+".topics", "add it to topics", "topics does not include the default topic %q", out.Topic)
	}
	checkEncoding(f, path, out)
	within(f, path+".create", int64(out.Create), 0, maxPartitions)
	oneOf(f, path+".compression", out.Compression, compressions...)
	if out.TxnTimeout < time.Second || out.TxnTimeout > maxTxnTimeout {
		f.add(path+".transactionTimeout", "the broker's transaction.max.timeout.ms also applies",
			"transactionTimeout %v is not between 1s and %v", out.TxnTimeout, maxTxnTimeout)
	}
}
