package functions

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/internal/base/yamlfile"
)

const (
	kindEndpoint          = "io.statefun.endpoints.v2/http"
	kindEndpointV1        = "io.statefun.endpoints.v1/http"
	kindPlaygroundIngress = "io.statefun.playground.v1/ingress"
	kindPlaygroundEgress  = "io.statefun.playground.v1/egress"
)

// legacyKinds maps the component types of StateFun 3.0 to document kinds.
var legacyKinds = map[string]string{
	"http":                        kindEndpointV1,
	"io.statefun.kafka/ingress":   kindKafkaIngress,
	"io.statefun.kafka/egress":    kindKafkaEgress,
	"io.statefun.kinesis/ingress": "io.statefun.kinesis.v1/ingress",
	"io.statefun.kinesis/egress":  "io.statefun.kinesis.v1/egress",
}

// defaultStart returns the start position of ingresses that set none.
func defaultStart(documents []*yamlfile.Node) string {
	if writtenForStateFun(documents) {
		return latest
	}
	return earliest
}

// writtenForStateFun reports whether a file has no Weir document, and so keeps StateFun's defaults.
func writtenForStateFun(documents []*yamlfile.Node) bool {
	isWeirKind := func(f yamlfile.Field) bool {
		return f.Key == "kind" && f.Value != nil && strings.HasPrefix(f.Value.Text, "weir.")
	}
	for _, d := range documents {
		if d != nil && slices.ContainsFunc(d.Fields, isWeirKind) {
			return false
		}
	}
	return true
}

// unknown reports a field that Weir does not read. In a StateFun file that is only a warning,
// because StateFun ignores such fields and working files have them.
func (o *object) unknown(name string) {
	v, hint := value{at: o.fields[name].at, path: joinPath(o.path, name)}, didYouMean(name, o.known)
	if !o.p.stateFun {
		o.p.found.addAt(v.at, v.path, hint, "unknown field %q", name)
		return
	}
	o.p.warn(v, "%s", strings.TrimSuffix(fmt.Sprintf("unknown field %.64q is ignored, as in StateFun; %s", name, hint), "; "))
}

// completeStateFun adds what a StateFun file cannot say. module is its project's module, or "".
func (p *parsing) completeStateFun(module string) {
	for i := range p.job.Ingresses {
		p.job.Ingresses[i].AwaitTopics = p.job.Ingresses[i].Bounded == nil
	}
	if module != "" && len(p.endpoints) == 0 && len(p.job.Ingresses) > 0 {
		at := yamlfile.Position{Line: 1, Column: 1}
		file := yamlfile.Field{Position: at, Key: "file", Value: &yamlfile.Node{Position: at, Kind: yamlfile.Scalar, Text: module}}
		spec := p.value(&yamlfile.Node{Position: at, Kind: yamlfile.Mapping, Fields: []yamlfile.Field{file}}, "modules[0]", placeOf(at))
		p.warn(spec, "the file has no module or endpoint, so the job uses %s, and startupPosition defaults to latest as in StateFun", module)
		p.module(spec.object())
	}
}

// legacyDocument reads the single-root layout of StateFun 3.0.
func (p *parsing) legacyDocument(root *object) {
	if version := root.field("version"); version.text("") != "3.0" {
		version.problem("write one document per part, each with kind and spec", "only version 3.0 of StateFun's single-document format is supported")
		return
	}
	module := root.field("module").object()
	module.field("meta") // StateFun ignores it too
	spec := module.field("spec").object()
	for _, section := range [][3]string{{"endpoints", "endpoint", "kind"}, {"ingresses", "ingress", "type"}, {"egresses", "egress", "type"}} {
		for _, element := range spec.field(section[0]).list() {
			wrapper := element.object()
			p.legacyComponent(wrapper.field(section[1]).object(), section[2])
			wrapper.done()
		}
	}
	spec.done()
	module.done()
	root.done()
}

// legacyComponent reads a component as the equivalent document, keeping its source positions.
func (p *parsing) legacyComponent(o *object, kindField string) {
	meta, spec := o.field("meta").object(), o.field("spec").object()
	written, id := meta.field(kindField), meta.field("id")
	meta.done()
	o.done()
	kind, known := legacyKinds[written.text("")]
	switch {
	case !known:
		written.problem(didYouMean(written.text(""), slices.Sorted(maps.Keys(legacyKinds))), "unknown meta.%s %q", kindField, written.text(""))
		return
	case spec.kind() != yamlfile.Mapping:
		spec.problem("", "the component has no spec")
		return
	}
	kindNode, specNode := *written.node, *spec.node
	kindNode.Text = kind
	if id.present() && kind != kindEndpointV1 {
		specNode.Fields = append(slices.Clip(specNode.Fields), yamlfile.Field{Position: id.node.Position, Key: "id", Value: id.node})
	}
	p.document(&yamlfile.Node{Position: o.node.Position, Kind: yamlfile.Mapping, Fields: []yamlfile.Field{
		{Position: kindNode.Position, Key: "kind", Value: &kindNode},
		{Position: specNode.Position, Key: "spec", Value: &specNode},
	}})
}

func (p *parsing) playgroundIngress(o *object) {
	o.path, p.found.source.places["playground"] = "playground", o.at // not a list
	p.playgroundPort(o, &p.job.Playground.IngressPort, "use POST /in/{namespace}/{name}/{key}")
	o.done()
}

// playgroundEgress declares a Kafka egress to the server's own cluster.
func (p *parsing) playgroundEgress(o *object) {
	p.playgroundPort(o, &p.job.Playground.EgressPort, "read its topics with weir consume")
	out := Egress{
		ID: PlaygroundEgress, Cluster: Cluster{Address: EmbeddedCluster}, Topics: o.field("topics").texts(),
		Create: 1, Compression: defaultCompression, TxnTimeout: defaultTxnTimeout,
	}
	o.done()
	out.fillTopics()
	p.job.Egresses = append(p.job.Egresses, out)
}

func (p *parsing) playgroundPort(o *object, port *int, alternative string) {
	v := o.field("port")
	if *port != 0 {
		v.problem("remove one of the two documents", "this playground kind is declared twice")
	}
	*port = v.integer(0)
	within(&p.found, v.path, int64(*port), 1, 1<<16-1)
	p.warn(v, "only weir dev opens playground port %d; on a server, %s", *port, alternative)
}
