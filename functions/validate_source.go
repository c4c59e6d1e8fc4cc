package functions

import (
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"strings"
)

const addRegistry = "add schemaRegistry: {url: http://localhost:8081} to the spec"

// checkSource checks the formats of an ingress, and its file or Redis settings. Expressions are
// compiled by router/format, which keeps CEL out of this package.
func checkSource(f *findings, path string, in *Ingress) {
	formats := []string{FormatJSON, FormatText, FormatCloudEvents, FormatDebezium}
	if in.File != nil {
		formats = append(formats, FormatCSV)
		checkFile(f, path, in)
	} else {
		formats = append(formats, FormatAvro, FormatProtobuf)
	}
	if in.Redis != nil {
		checkRedis(f, path, in)
	}
	checkRegistry(f, path+".schemaRegistry", in.Registry)
	emptyOrOneOf(f, path+".invalid.malformed", string(in.Invalid.Malformed), string(InvalidDeadLetter), string(InvalidSkip), string(InvalidFail))
	for i := range in.Topics {
		t, at := &in.Topics[i], fmt.Sprintf("%s.topics[%d]", path, i)
		emptyOrOneOf(f, at+".format", t.Format, formats...)
		emptyOrOneOf(f, at+".keyFormat", t.KeyFormat, FormatJSON, FormatAvro, FormatProtobuf)
		checkEventTimeUnit(f, at, &t.Decoding)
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

func checkEventTimeUnit(f *findings, path string, d *Decoding) {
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

func checkFile(f *findings, path string, in *Ingress) {
	if len(in.Topics) != 1 || in.Bounded == nil || in.Redis != nil {
		f.add(path, "", "a file ingress must be bounded, with one topics entry and no redis settings")
		return
	}
	file, at, format := in.File, path+".file", in.Topics[0].Format
	if _, err := filepath.Match(file.Path, ""); err != nil || file.Path == "" || len(file.Path) > maxAddress {
		f.add(at+".path", `write a literal [ as \[`, "path %.200q is not a file name or a pattern", file.Path)
	}
	switch {
	case format == "":
		f.add(at+".path", "set format to json, csv or text; save a spreadsheet as CSV first", "the extension of %.200q is not a known format", file.Path)
	case format != FormatCSV && (file.Delimiter != "" || file.Decimal != "" || len(file.Columns)+len(file.ColumnNames) > 0 || file.Untrimmed):
		f.add(path, "remove them, or set format: csv", "delimiter, decimal, columns, columnNames and trim apply only to CSV")
	}
	if len(file.Delimiter) > 1 || strings.ContainsAny(file.Delimiter, "\"\r\n") {
		f.add(at+".delimiter", `use one ASCII character, such as ";" or "\t" in double quotes`, "delimiter %.20q is invalid", file.Delimiter)
	}
	emptyOrOneOf(f, at+".decimal", file.Decimal, ".", ",")
	checkColumns(f, at, file)
}

func checkColumns(f *findings, at string, file *FileSource) {
	tooMany(f, at+".columns", len(file.Columns))
	tooMany(f, at+".columnNames", len(file.ColumnNames))
	named := map[string]bool{}
	for _, name := range file.ColumnNames {
		if name == "" || named[name] {
			f.add(at+".columnNames", "give each column its own name", "column name %.80q is empty or repeated", name)
		}
		named[name] = true
	}
	for name, kind := range file.Columns {
		oneOf(f, fmt.Sprintf("%s.columns[%s].type", at, name), kind, ColumnString, ColumnNumber, ColumnInteger, ColumnBoolean)
		if len(named) > 0 && !named[name] {
			f.add(at+".columnNames", "list all columns in the order of the file", "columnNames lacks the column %.80q", name)
		}
	}
}

func checkRedis(f *findings, path string, in *Ingress) {
	r, at := in.Redis, path+".redis"
	if host, port, err := net.SplitHostPort(r.Address); err != nil || host == "" || port == "" || strings.ContainsAny(r.Address, "/@,") {
		f.add(joinPath(at, "address"), "write it as localhost:6379; password, database and tls are separate fields", "address is not host:port")
	}
	within(f, at+".database", int64(r.Database), 0, 1<<31-1)
	checkCredentials(f, at, r.Password, r.TLS)
	oneOf(f, path+".start.type", in.Start.Type, earliest, latest)
	if in.Bounded != nil {
		f.add(path+".bounded", "", "a Redis Streams ingress cannot be bounded")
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
	switch {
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

func (j *Job) checkWebhooks(f *findings, seen map[string]string) {
	tooMany(f, "webhooks", len(j.Webhooks))
	for i := range j.Webhooks {
		w, path := &j.Webhooks[i], fmt.Sprintf("webhooks[%d]", i)
		unique(f, seen, path+".id", "ingress", w.ID)
		if err := checkName(w.ID); err != nil {
			f.add(path+".id", "", "webhook id %q: %v", w.ID, err)
		}
		checkType(f, path+".target", w.Target)
		emptyOrOneOf(f, path+".format", w.Format, FormatJSON, FormatText, FormatCloudEvents)
		checkEventTimeUnit(f, path, &w.Decoding)
		emptyOrOneOf(f, path+".signature", w.Signature, SignatureStandard, SignatureSvix, SignatureGitHub, SignatureStripe)
		if w.Unsigned && w.Signature != "" {
			f.add(path+".signature", "replace unsigned with a secret", "signature does not apply to an unsigned webhook")
		}
		if w.KeyFormat != "" {
			f.add(path+".keyFormat", "remove it", "keyFormat does not apply to webhooks")
		}
		if w.Key == "" && w.Format != FormatCloudEvents {
			f.add(path+".key", "add an expression, such as key: value.data.id", "key is missing")
		}
		switch {
		case w.Unsigned == (w.Secret != ""):
			f.add(path+".secret", "for the secret, "+useReference, "a webhook needs either secret or unsigned: true")
		case literal(w.Secret):
			f.add(path+".secret", useReference, "secret must be a reference, because the job is stored and shown by the API")
		}
	}
}
