package functions

import (
	"fmt"
	"net/url"
)

const addRegistry = "add schemaRegistry: {url: http://localhost:8081} to the spec"

// checkSource checks the formats of an ingress. Expressions are compiled by router/format, which
// keeps CEL out of this package.
func checkSource(f *findings, path string, in *Ingress) {
	formats := []string{FormatJSON, FormatText, FormatCloudEvents, FormatDebezium}
	if in.File != nil {
		formats = append(formats, FormatCSV)
	} else {
		formats = append(formats, FormatAvro, FormatProtobuf)
	}
	checkRegistry(f, path+".schemaRegistry", in.Registry)
	emptyOrOneOf(f, path+".invalid.malformed", string(in.Invalid.Malformed), string(InvalidDeadLetter), string(InvalidSkip), string(InvalidFail))
	for i := range in.Topics {
		t, at := &in.Topics[i], fmt.Sprintf("%s.topics[%d]", path, i)
		emptyOrOneOf(f, at+".format", t.Format, formats...)
		emptyOrOneOf(f, at+".keyFormat", t.KeyFormat, FormatJSON, FormatAvro, FormatProtobuf)
		checkDecoding(f, at, &t.Decoding)
		if in.Registry == nil && (needsRegistry(t.Format) || needsRegistry(t.KeyFormat)) {
			f.add(at+".format", addRegistry, "Avro and Protobuf need a schema registry")
		}
		if t.Key != "" && t.KeyHeader != "" {
			f.add(at+".key", "keep one of the two", "key and keyHeader are both set")
		}
		if !in.Kafka() && (t.Topic == "" || len(t.Topic) > maxTopicBytes) {
			f.add(at, "", "the name has %d bytes; it must have 1 to %d", len(t.Topic), maxTopicBytes)
		}
	}
}

func checkDecoding(f *findings, path string, d *Decoding) {
	checkCompatibility(f, path, d.Compatibility)
	emptyOrOneOf(f, path+".eventTimeUnit", d.EventTimeUnit, "s", "ms", "us", "ns")
	if d.EventTimeUnit != "" && d.EventTime == "" {
		f.add(path+".eventTimeUnit", "add an expression, such as eventTime: value.createdAt", "eventTimeUnit applies only to eventTime")
	}
}

func needsRegistry(format string) bool { return format == FormatAvro || format == FormatProtobuf }

func emptyOrOneOf(f *findings, path, word string, allowed ...string) {
	if word != "" {
		oneOf(f, path, word, allowed...)
	}
}

func checkRegistry(f *findings, path string, r *Registry) {
	if r == nil {
		return
	}
	switch u, err := url.Parse(r.URL); {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.RawQuery != "" || len(r.URL) > maxAddress:
		f.add(path+".url", "write it as http://localhost:8081", "url is not an HTTP or HTTPS URL without a query")
	case u.User != nil:
		f.add(path+".url", "use the username and password fields", "url contains credentials")
	}
	checkCredentials(f, path, r.Password, r.TLS)
}

func checkCredentials(f *findings, path, password string, tls *TLS) {
	if literal(password) {
		f.add(path+".password", useReference, "password must be a reference, because the job is stored and shown by the API")
	}
	checkCluster(f, path+".cluster", &Cluster{Address: EmbeddedCluster, TLS: tls})
}

func checkEncoding(f *findings, path string, out *Egress) {
	emptyOrOneOf(f, path+".format", out.Format, FormatJSON, FormatAvro, FormatProtobuf, FormatCloudEvents)
	emptyOrOneOf(f, path+".cloudEvents.mode", out.CloudEvents.Mode, CloudEventsBinary, CloudEventsStructured)
	checkRegistry(f, path+".schemaRegistry", out.Registry)
	checkCompatibility(f, path, out.Compatibility)
	switch {
	case out.Compatibility != "" && out.Format != FormatAvro:
		f.add(path+".compatibility", "remove it", "on an egress, compatibility applies only to Avro")
	case out.Format != FormatCloudEvents && out.CloudEvents != (CloudEvents{}):
		f.add(path+".cloudEvents", "set format: cloudevents", "cloudEvents applies only to that format")
	case !needsRegistry(out.Format):
		if out.Encoding != (Encoding{Format: out.Format, CloudEvents: out.CloudEvents}) {
			f.add(path+".format", "set format to avro or protobuf", "schemaRegistry, subject, schema and message apply only to Avro and Protobuf")
		}
	case out.Registry == nil:
		f.add(path+".format", addRegistry, "Avro and Protobuf need a schema registry")
	case out.AnyTopic:
		f.add(path+".format", "set topic or topics", "an egress with format %s must declare its topics", out.Format)
	case out.Message != "" && out.Format != FormatProtobuf:
		f.add(path+".message", "remove it", "message applies only to Protobuf")
	}
}
