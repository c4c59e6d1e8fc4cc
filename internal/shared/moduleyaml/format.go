// Package moduleyaml writes a stored job as module.yaml. The original file is not stored, and would
// not reflect later changes such as a rescale.
//
// Most settings have the same name in JSON and in module.yaml, so this package lists only the
// exceptions. Format checks its result with the parser.
package moduleyaml

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"strings"

	"github.com/goccy/go-yaml"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/endpointurl"
)

// minimalJob is parsed to find the defaults for a job's name.
const minimalJob = `{kind: weir.v1/job, spec: {name: %q}}
---
{kind: weir.v1/module, spec: {file: m.wasm}}
---
{kind: io.statefun.kafka.v1/ingress, spec: {id: in, address: embedded, topics: [{topic: in, targets: [a/b]}]}}
`

// Format returns a job's module.yaml, without most defaults. exact reports whether parsing it gives
// the same settings.
func Format(job *functions.Job) (text string, exact bool, err error) {
	defaults, err := functions.ParseJob(fmt.Appendf(nil, minimalJob, job.Name), "defaults", nil)
	if err != nil {
		return "", false, fmt.Errorf("find the default settings: %w", err)
	}
	var parts []string
	written := documents(job, defaults)
	for _, d := range written {
		part, err := yaml.MarshalWithOptions(encodable(d), yaml.IndentSequence(true))
		if err != nil {
			return "", false, fmt.Errorf("write %s: %w", d["kind"], err)
		}
		parts = append(parts, string(part))
	}
	text = strings.Join(parts, "---\n")
	parsed, invalid := functions.ParseJob([]byte(text), "module.yaml", nil)
	return text, invalid == nil && reflect.DeepEqual(written, documents(parsed, defaults)), nil
}

func documents(job, defaults *functions.Job) (all []mapping) {
	add := func(kind string, spec mapping) { all = append(all, mapping{"kind": kind, "spec": spec}) }
	spec := jobSpec(job).without(jobSpec(defaults))
	spec["name"] = job.Name
	add("weir.v1/job", spec)
	for _, m := range job.Modules {
		if !m.Remote() {
			spec := moduleSpec(m).without(moduleSpec(defaults.Modules[0]))
			spec["file"] = m.File
			add("weir.v1/module", spec)
		}
		for _, e := range m.Endpoints {
			add("io.statefun.endpoints.v2/http", endpointSpec(&e))
		}
	}
	for _, c := range job.Connectors() {
		switch {
		case c.Ingress != nil:
			add(c.Kind, ingressSpec(c.Ingress).without(mapping{"invalid": fieldsOf(defaults.Ingresses[0].Invalid), "consumerGroupId": job.Name}))
		case c.Egress != nil:
			add(c.Kind, egressSpec(c.Egress))
		case c.Schedule != nil:
			add(c.Kind, withHandler(fieldsOf(c.Schedule)))
		default:
			add(c.Kind, withHandler(fieldsOf(c.Webhook)))
		}
		if after := job.InputsAfter[c.ID]; len(after) > 0 && c.Egress == nil {
			all[len(all)-1].set("spec.after", convert(reflect.ValueOf(after), false))
		}
	}
	for _, s := range job.Services {
		if s.Job != "" {
			s.Retry = functions.Retry{} // it cannot be set
		}
		add("weir.v1/service", serviceSpec(&s))
	}
	return all
}

func serviceSpec(s *functions.Service) mapping {
	m := fieldsOf(s)
	m.remove("explicitTimeout")
	if !s.HasTimeout() { // its default depends on the call
		m.remove("timeout")
	}
	return m
}

func jobSpec(job *functions.Job) mapping {
	m := fieldsOf(job)
	m.remove("modules", "ingresses", "schedules", "webhooks", "egresses", "services", "storeDeadLetters", "inputsAfter")
	m.move("placement.perTask.memoryBytes", "placement.perTask.memory")
	m.move("omitRequests", "restorePoints.omitRequests")
	if m.take("http.callsDisabled") != nil {
		m.set("http.calls", false)
	}
	if job.Checkpoints.AlignedTimeout > 0 {
		m.set("checkpoints.aligned", true)
	}
	return m
}

func moduleSpec(module functions.Module) mapping {
	m := fieldsOf(module)
	m.remove("description")
	m.move("memory", "limits.memory")
	m.move("time", "limits.time")
	return m
}

func endpointSpec(e *functions.Endpoint) mapping {
	plain := *e
	plain.Types = nil
	m := fieldsOf(&plain)
	if e.Described() {
		types, _ := json.Marshal(e.Types) // a valid job has been encoded before
		m.set("types", convert(reflect.ValueOf(string(types)), false))
	}
	m.remove("url")
	m.set("urlPathTemplate", endpointurl.Template(e.URL))
	if endpointurl.Extended(e.URL) {
		m.set("protocol", "weir")
	} else if endpointurl.Replies(e.URL) {
		m.set("replies", true)
	}
	m.move("maxBatch", "maxNumBatchRequests")
	timeouts := "transport."
	if e.ReadTimeout > 0 || e.WriteTimeout > 0 {
		timeouts += "timeouts."
		m.set("transport.type", "io.statefun.transports.v1/okhttp")
		m.remove("idleTimeout", "connections", "maxBytes")
	}
	for _, name := range []string{"call", "connect", "read", "write"} {
		m.move(name+"Timeout", timeouts+name)
	}
	m.move("idleTimeout", "transport.pool_ttl")
	m.move("connections", "transport.pool_size")
	m.move("maxBytes", "transport.payload_max_bytes")
	m.move("tls.ca", "transport.trust_cacerts")
	m.move("tls.cert", "transport.client_cert")
	m.move("tls.key", "transport.client_key")
	if reference, ok := m.take("tls.keyPassword").(string); ok {
		m.set("transport.client_key_password", strings.TrimSuffix(strings.TrimPrefix(reference, "${file:"), "}"))
	}
	return m
}

func joinHandler(target, handler any) any {
	if handler == nil {
		return target
	}
	return fmt.Sprintf("%s#%s", target, handler)
}

func withHandler(m mapping) mapping {
	m["target"] = joinHandler(m["target"], m.take("handler"))
	return m
}

func ingressSpec(in *functions.Ingress) mapping {
	m := fieldsOf(in)
	topics, _ := m["topics"].([]any)
	for _, t := range topics {
		handlers, _ := t.(mapping).take("handlers").(mapping)
		targets, _ := t.(mapping)["targets"].([]any)
		for i, target := range targets {
			targets[i] = joinHandler(target, handlers[fmt.Sprint(target)])
		}
	}
	m.remove("explicitId", "awaitTopics")
	m.move("start.reset", "autoOffsetResetPosition")
	m.move("start", "startupPosition")
	if in.Kafka() {
		m.inline("cluster")
		m.move("group", "consumerGroupId")
		return m
	}
	m.remove("cluster", "group", "topics", "connector.kind")
	m.inline("file", "redis", "connector", "values")
	expandLists(m, in.Connector())
	if in.Redis != nil {
		for _, t := range topics {
			t.(mapping).move("topic", "stream")
		}
		m["streams"] = topics
		return m
	}
	m.remove("startupPosition", "bounded")
	for _, t := range topics { // there is one
		t.(mapping).remove("topic")
		maps.Copy(m, t.(mapping))
	}
	if m.take("untrimmed") != nil {
		m["trim"] = false
	}
	return m
}

// expandLists replaces the stored text of a connector's list fields with their items.
func expandLists(m mapping, c functions.Connector) {
	kind, err := c.Declaration()
	if err != nil {
		return // Format reports the result as inexact
	}
	for _, field := range kind.Fields {
		if field.Type == functions.ListField && c.Settings.Values[field.Name] != "" {
			var items []any
			for _, item := range c.Settings.List(field.Name) {
				items = append(items, item)
			}
			m[field.Name] = items
		}
	}
}

func egressSpec(e *functions.Egress) mapping {
	if s := e.Cluster.Settings; s != nil {
		m := fieldsOf(s)
		m.remove("kind")
		m.inline("values")
		expandLists(m, e.Connector())
		m["delivery"] = string(e.Delivery)
		return m
	}
	m := fieldsOf(e)
	m.inline("cluster")
	m.move("delivery", "deliverySemantic.type")
	m.move("transactionTimeout", "deliverySemantic.transactionTimeout")
	if e.AnyTopic {
		m.remove("anyTopic", "topic", "topics")
	} else if len(e.Topics) == 1 {
		m.remove("topics")
	}
	return m
}
